package firstcopies

import (
	"math"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/replicate/blocksample"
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
		got := m.Observe(now, st, nil)
		if got.Count != len(disks) || got.TotalBytes != total+8000<<20 || got.Turn != turn {
			t.Fatalf("after %d bytes, while %s has its turn: %+v", sent, turn, got)
		}

		left := float64(total-sent) / bytesPerPeriod * period.Seconds()
		if sent >= total/10 && math.Abs(got.SecondsLeft-left) > left/3 {
			t.Fatalf("after %d bytes, %.0f seconds are left, but the estimate is %+v", sent, left, got)
		}
		now, sent = now.Add(period), sent+bytesPerPeriod/2+i%2*bytesPerPeriod
	}

	if st, _ := statusAfter(disks, total); m.Observe(now, st, nil) != nil {
		t.Error("complete copies have a progress")
	}
}

// Three quarters of each clone are the template's, and take no time.
func TestTimeLeftOfClones(t *testing.T) {
	const size, bytesPerSecond = 4 << 20, 16 << 10
	disks := []disk{{"a", true, size, 0}, {"b", true, size, 0}, {"c", true, size, 0}, {"d", true, size, 0}}

	random, content := rand.NewChaCha8([32]byte{}), make([]byte, size)
	_, _ = random.Read(content)
	samples := map[string]*blocksample.Sample{}
	for _, d := range disks {
		_, _ = random.Read(content[:size/4])
		samples[d.name] = new(blocksample.Sample)
		samples[d.name].Add(content)
	}

	var m Meter
	const seconds = (size + 3*size/4) / bytesPerSecond
	for second, sent := 0, int64(0); second < seconds; second++ {
		st, _ := statusAfter(disks, sent)
		got, left := m.Observe(time.Unix(int64(second), 0), st, samples), float64(seconds-second)
		if second >= seconds/10 && math.Abs(got.SecondsLeft-left) > left/3 {
			t.Fatalf("%.0f seconds are left, but the estimate is %+v", left, got)
		}

		if sent < size {
			sent += bytesPerSecond
		} else {
			sent += 4 * bytesPerSecond
		}
	}
}

func TestDeletedCopyIsNoProgress(t *testing.T) {
	disks := []disk{{"web", true, 1000, 0}, {"db", false, 1 << 30, 0}}
	var m Meter
	now := time.Unix(1e9, 0)
	st, _ := statusAfter(disks, 0)
	m.Observe(now, st, nil)

	st, _ = statusAfter(disks[:1], 100)
	want := api.FirstCopies{Count: 1, TotalBytes: 1000, LeftBytes: 900, BytesPerSecond: 10, SecondsLeft: 90, Turn: "web"}
	if got := m.Observe(now.Add(10*time.Second), st, nil); *got != want {
		t.Errorf("%+v, want %+v", got, want)
	}
}
