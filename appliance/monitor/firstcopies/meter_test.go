package firstcopies

import (
	"math"
	"testing"
	"time"

	"github.com/weirstor/weir/admin/api"
)

// disk is a machine or an adopted disk. Its empty space lies behind its data.
type disk struct {
	name        string
	machine     bool
	data, empty int64
}

// statusAfter returns the status once the disks, in their order, have sent n bytes of data.
func statusAfter(disks []disk, n int64) (st *api.Status, turn string) {
	st = new(api.Status)
	for _, d := range disks {
		sent := min(n, d.data)
		n -= sent

		var progress *api.FirstSync
		if sent < d.data {
			progress = &api.FirstSync{
				TotalBytes: d.data + d.empty,
				LeftBytes:  d.data + d.empty - sent,
				EmptyBytes: d.empty,
				Turn:       api.TurnAwaited,
			}
			if turn == "" {
				turn, progress.Turn = d.name, api.TurnHeld
			}
		}

		if !d.machine {
			st.Volumes = append(st.Volumes, api.Volume{ID: d.name, Name: d.name, FirstSync: progress})
			continue
		}
		p := &api.Protection{Machine: d.name, FirstCopy: progress}
		if progress == nil {
			p.Point, p.Last = new(api.Point), &api.SealedRound{Written: d.data}
		}
		st.Groups = append(st.Groups, api.Group{ID: d.name, Protection: p})
	}
	return st, turn
}

// The times are simulated. The link's rate changes by half in every other period.
func TestTimeLeftOfAllCopies(t *testing.T) {
	const total, period, bytesPerPeriod = 3000 << 20, 5 * time.Second, 10 << 20
	disks := []disk{
		{"dns", true, 200 << 20, 0},
		{"files", false, 500 << 20, 8000 << 20},
		{"web", true, 800 << 20, 0},
		{"db", false, 1500 << 20, 0},
	}

	var m Meter
	now := time.Unix(1e9, 0)
	for i, sent := int64(0), int64(0); sent < total; i++ {
		st, turn := statusAfter(disks, sent)
		got := m.Observe(now, st)
		if got.Count != len(disks) || got.TotalBytes != total+8000<<20 || got.Turn != turn {
			t.Fatalf("after %d bytes, while %s has its turn: %+v", sent, turn, got)
		}

		left := float64(total-sent) / bytesPerPeriod * period.Seconds()
		if sent >= total/10 && math.Abs(got.SecondsLeft-left) > left/3 {
			t.Fatalf("after %d bytes, %.0f seconds are left, but the estimate is %+v", sent, left, got)
		}
		now, sent = now.Add(period), sent+bytesPerPeriod/2+i%2*bytesPerPeriod
	}

	if st, _ := statusAfter(disks, total); m.Observe(now, st) != nil {
		t.Error("complete copies have a progress")
	}
}

func TestDeletedCopyIsNoProgress(t *testing.T) {
	disks := []disk{{"web", true, 1000, 0}, {"db", false, 1 << 30, 0}}
	var m Meter
	now := time.Unix(1e9, 0)
	st, _ := statusAfter(disks, 0)
	m.Observe(now, st)

	st, _ = statusAfter(disks[:1], 100)
	want := api.FirstCopies{Count: 1, TotalBytes: 1000, LeftBytes: 900, BytesPerSecond: 10, SecondsLeft: 90, Turn: "web"}
	if got := m.Observe(now.Add(10*time.Second), st); *got != want {
		t.Errorf("%+v, want %+v", got, want)
	}
}
