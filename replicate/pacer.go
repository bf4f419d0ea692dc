package replicate

import (
	"time"

	"github.com/weirstor/weir/intercept"
	"github.com/weirstor/weir/replicate/codec"
	"github.com/weirstor/weir/replicate/stages"
)

const (
	// burstMin is the size from which on an epoch tells what limits replication, and a backlog is a burst, bytes.
	burstMin = 16 << 20

	// overlapMax is the time of an epoch beside which the pause before the next one does not count.
	overlapMax = 10 * time.Second

	// hurryRate is the rate of a link below which no burst is hurried, bytes per second: one dear epoch says little of the next.
	hurryRate = 50e6
)

// pacer chooses the effort for the epochs of a burst by what the last large one waited for. Used by the goroutine of Run.
type pacer struct {
	sent, waited float64 // bytes of packs, and seconds that they waited for the link, of late

	least int64 // burstMin
	pace  codec.Pace
	took  time.Duration // the last large epoch; 0: there was none
	burst int64         // bytes of the burst so far; 0: there is none
}

// effort is how an epoch is packaged. It stays with the epoch, so that packs made anew after a break are those that were sent.
type effort struct {
	pace   codec.Pace
	bytes  int64 // of the epoch
	beside int64 // of its burst, before and after it
}

// choose returns the effort for the next epoch, of so many bytes. slow: packaging has been the limit for a long time, whatever the size of epochs.
func (p *pacer) choose(bytes, backlog int64, slow bool) effort {
	e := effort{bytes: bytes}
	switch {
	case bytes >= p.least && (backlog >= p.least || p.burst > 0):
		e.pace, e.beside = p.pace, p.burst+backlog
	case slow:
		e.pace = codec.Hurried
	}
	if p.burst += bytes; backlog < p.least {
		p.burst = 0
	}
	return e
}

// overlaps reports whether it pays to begin the next epoch before the commit of this one.
func (p *pacer) overlaps(e effort) bool {
	return e.bytes >= p.least && p.took > 0 && p.took < overlapMax
}

// committed learns from where the time of an epoch went. Hurried takes less than half the time for a third more bytes, hence the distance
// between the bounds.
func (p *pacer) committed(e effort, packBytes int64, t stages.Times) {
	if e.bytes < p.least {
		return
	}
	p.took = t.Busy()
	p.sent, p.waited = p.sent/2+float64(packBytes), p.waited/2+t[stages.Link].Seconds()
	switch link, packaging := t[stages.Link], t[stages.Packaging]; {
	case link < packaging/4 && p.sent >= hurryRate*p.waited:
		p.pace = codec.Hurried
	case link > 2*packaging, link > packaging/2 && e.pace != codec.Hurried:
		p.pace = codec.Thrifty
	}
}

// dataBytes is how much the volumes of an epoch have to package, zeroes aside.
func dataBytes(volumes []intercept.EpochVolume) (n int64) {
	for i := range volumes {
		for _, x := range volumes[i].Extents {
			if !x.Zero {
				n += x.Len
			}
		}
	}
	return n
}

// backlog is about how many bytes wait after the epochs that are on their way: sealed, or left of first syncs.
func backlog(g *intercept.Group, epochs ...*intercept.Epoch) int64 {
	sealed, left := g.Pending().Bytes, int64(0)
	for _, v := range g.Volumes() {
		f, _ := v.FirstSync()
		left += f.Left
	}
	for _, e := range epochs {
		sealed, left = sealed-hostBytes(e), left-dataBytes(e.Volumes())
	}
	return max(0, sealed) + max(0, left)
}
