package lag

import (
	"testing"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/replicate/stages"
)

// A fast link slows to 256 KiB/s. Throughout one long epoch, the estimated time left is either correct or unknown.
func TestSlowLink(t *testing.T) {
	const host, packs, link = 80 << 20, 20 << 20, 256 << 10
	now, carried := time.Unix(1e9, 0), int64(0)
	m := stages.NewMeter(func() time.Time { return now })
	m.Enter(stages.Sending)
	now = now.Add(time.Second)
	m.RecordReply(stages.CallTimes{Wall: time.Second, Disk: time.Second})
	m.End(100<<20, 25<<20)

	m.Begin(host, func() int64 { return carried })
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
