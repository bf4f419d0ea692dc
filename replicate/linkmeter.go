package replicate

import (
	"cmp"
	"time"

	"github.com/weirstor/weir/replicate/codec"
	"github.com/weirstor/weir/replicate/stages"
)

const (
	// fastRate is the link rate, in bytes per second, from which a burst is sent sooner with less
	// compression.
	fastRate = 50e6

	// slowRate is the link rate, in bytes per second, that the strongest compressor fills on two
	// cores. It is measured with epochs that send at least slowSample bytes.
	slowRate   = 3e6
	slowSample = 1 << 20
)

// linkMeter compares the speed of the link with that of packaging. A burst has no processor budget:
// it should end soon, so the slower of the two decides its pressure.
type linkMeter struct {
	sent, waited  float64 // decaying sums over large epochs: pack bytes, and seconds spent waiting for the link
	slow          bool    // the link is slower than slowRate
	burstPressure codec.Pressure
	roundTrip     time.Duration // the shortest time on the link of a small epoch; 0: there was none
}

// noteRoundTrip learns from a small epoch, whose time on the link may be only that of its commit.
func (m *linkMeter) noteRoundTrip(e *stages.Epoch) {
	if link := e.Times[stages.Link]; e.PackBytes < slowSample && link > 0 {
		m.roundTrip = min(cmp.Or(m.roundTrip, link), link)
	}
}

func (m *linkMeter) fast() bool { return m.sent > 0 && m.sent >= fastRate*m.waited }

// noteRate decides whether the link is slow. Stronger compression shortens the wait for the link,
// so the link counts as slow until packaging takes most of the time.
func (m *linkMeter) noteRate(e *stages.Epoch) {
	if e.PackBytes < slowSample {
		return
	}
	link, packaging := e.Times[stages.Link], e.Times[stages.Packaging]
	waitMin := 2 * packaging
	if m.slow {
		waitMin = packaging / 4
	}
	m.slow = link > waitMin && float64(e.PackBytes) < slowRate*(link+packaging).Seconds()
}

// noteBottleneck updates burstPressure from a large epoch. At codec.MaxPressure, packaging takes
// less than half the time and produces a third more bytes, so the thresholds are far apart to avoid
// oscillation.
func (m *linkMeter) noteBottleneck(used codec.Effort, e *stages.Epoch) {
	// Fewer bytes would not shorten the round trips of the last pack and of the commit.
	link := max(e.Times[stages.Link]-2*m.roundTrip, 0)
	packaging := e.Times[stages.Packaging]
	m.sent = m.sent/2 + float64(e.PackBytes)
	m.waited = m.waited/2 + link.Seconds()

	switch {
	case link < packaging/4 && m.fast():
		// Expensive content makes any link look fast, so a link that was the bottleneck first gets
		// bulk packs with zstd.
		if used.Bulk || used.Pressure > codec.BusyLink {
			m.burstPressure = codec.MaxPressure
		}
	case link > 2*packaging, link > packaging/2 && used.Pressure < codec.MaxPressure:
		m.burstPressure = codec.BusyLink
	}
}
