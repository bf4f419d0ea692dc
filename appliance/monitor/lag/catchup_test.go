package lag

import (
	"math"
	"testing"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/replicate/stages"
)

// A fast link slows to 256 KiB/s. Throughout one long epoch, the estimated time left is either
// correct or unknown.
func TestSlowLink(t *testing.T) {
	const host, packs, link = 80 << 20, 20 << 20, 256 << 10
	now, carried := time.Unix(1e9, 0), int64(0)
	m := stages.NewMeter(func() time.Time { return now })
	m.Enter(stages.Sending)
	now = now.Add(time.Second)
	m.RecordReply(stages.CallTimes{Wall: time.Second, Disk: time.Second})
	m.End(100<<20, 25<<20)

	m.Begin(host, 0, func() int64 { return carried })
	m.PackFinished(packs/2, 0.5)
	m.PackQueued(packs / 2)
	m.Enter(stages.Sending)
	m.RecordReply(stages.CallTimes{Wall: time.Millisecond, Disk: time.Millisecond})

	for second := 1; second < packs/link; second++ {
		now, carried = now.Add(time.Second), carried+link
		if second == 20 {
			m.PackFinished(packs/2, 1)
			m.PackQueued(packs / 2)
		}

		f := behind(nil)
		f.Waiting, f.Dirtying, f.Draining, f.Stages = host, 0, 100<<20, m.Reading()
		got, want := Explain(f), float64(packs/link-second)
		if second == 1 {
			want = notKnown
		}
		if got.CatchUp != want || second > 1 && got.Bottleneck != api.LagLink {
			t.Fatalf("after %d s: %v s left, held up by %s; want %v s and the link", second, got.CatchUp, got.Bottleneck, want)
		}
	}
}

// A link of 1 MB/s carries incompressible data. Behind that data wait 4 GB that are expected to
// take 90 MB.
func TestCatchUpUsesExpectedBytes(t *testing.T) {
	sending := stages.Reading{UnderWay: stages.Progress{
		HostBytes: 20e6,
		Expected:  5e6,
		Packaged:  1,
		Made:      20e6,
		Carried:   10e6,
		LinkRate:  1e6,
	}}

	between := stages.Reading{Last: stages.Epoch{
		HostBytes: 100e6,
		PackBytes: 100e6,
		Times:     stages.Times{stages.Link: 100 * time.Second, stages.Packaging: time.Second},
	}}

	for name, c := range map[string]struct {
		stages         stages.Reading
		dirtying, want float64
	}{
		"during an epoch":          {sending, 0, 10 + 90},
		"hosts need half the link": {sending, 0.5 * 4e9 / 90, 2 * (10 + 90)},
		"between epochs":           {between, 0, 90 + 40},
	} {
		f, u := behind(nil), c.stages.UnderWay
		f.Waiting, f.Expected, f.Dirtying, f.Stages = u.HostBytes+4e9, u.Expected+90e6, c.dirtying, c.stages
		if got := Explain(f).CatchUp; math.Abs(got-c.want) > 1 {
			t.Errorf("%s: %.0f s, want %.0f", name, got, c.want)
		}
	}
}

// The tags expect a third of the bytes for a backlog that does not compress. The time left stays
// right while a link of 1 MB/s carries its epochs, which overlap.
func TestCatchUpWithWrongTags(t *testing.T) {
	const epoch, epochs, link = 30e6, 4, 1e6
	now, carried, waiting := time.Unix(1e9, 0), int64(0), int64(epochs*epoch)
	m := stages.NewMeter(func() time.Time { return now })
	begin := func() {
		m.Begin(epoch, epoch/3, func() int64 { return carried })
		m.PackFinished(epoch, 1)
		m.PackQueued(epoch)
		m.Enter(stages.Sending)
	}

	begin()
	for carried < (epochs-1)*epoch {
		now = now.Add(time.Second)
		carried += link
		switch carried % epoch {
		case epoch / 3:
			m.Overlap()
			begin()
		case link: // the commit follows the last pack
			if carried > epoch {
				m.EndEarlier(epoch, epoch)
				waiting -= epoch
			}
		}

		f := behind(nil)
		f.Waiting, f.Expected = waiting, waiting/3
		f.Dirtying = 0
		f.Stages = m.Reading()
		got, want := Explain(f).CatchUp, float64(epochs*epoch-carried)/link
		if carried > link && math.Abs(got-want) > 1 {
			t.Fatalf("after %d MB: %.0f s left, want %.0f", carried/1e6, got, want)
		}
	}
}
