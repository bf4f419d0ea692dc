package dial

import (
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

func TestJitterIsNoQueue(t *testing.T) {
	for deviation, want := range map[uint32]bool{2000: false, 15000: true} {
		var choice congestionChoice
		info := unix.TCPInfo{Min_rtt: 40000, Rtt: 60000, Rttvar: deviation, Notsent_bytes: 1000}
		got := false
		for range 10 {
			info.Total_retrans++
			got = choice.wantsBBR(&info, time.Now())
		}
		if got != want {
			t.Errorf("with a deviation of %d µs, BBR is %v", deviation, got)
		}
	}
}

// Each case is 30 seconds on a path with a round trip of 40 ms.
func TestBBRIsOnlyForRandomLossAndDeepQueues(t *testing.T) {
	for name, c := range map[string]struct {
		queue   func(sample int) uint32 // microseconds
		losses  uint32                  // in every tenth sample
		waiting uint32                  // bytes
		want    bool
	}{
		"loss with an empty queue": {func(int) uint32 { return 500 }, 1, 1000, true},
		"loss and jitter":          {func(i int) uint32 { return uint32(i%7/6) * 20000 }, 1, 1000, true},
		"no loss":                  {func(int) uint32 { return 500 }, 0, 1000, false},
		"nothing to send":          {func(int) uint32 { return 500 }, 1, 0, false},
		"a standing queue":         {func(int) uint32 { return 30000 }, 5, 1000, false},
		"a deep queue":             {func(int) uint32 { return 200000 }, 0, 1000, true},
		"a queue that overflows":   {func(i int) uint32 { return uint32(i%10) * 3000 }, 5, 1000, false},
	} {
		var choice congestionChoice
		info := unix.TCPInfo{Min_rtt: 40000, Notsent_bytes: c.waiting}
		now, got := time.Now(), false
		for i := range 300 {
			info.Rtt = info.Min_rtt + c.queue(i)
			if i%10 == 9 {
				info.Total_retrans += c.losses
			}
			now = now.Add(sampleInterval)
			got = choice.wantsBBR(&info, now)
		}

		if got != c.want {
			t.Errorf("%s: BBR is %v, want %v", name, got, c.want)
		}
		if choice.wantsBBR(&info, now.Add(bbrTime)) {
			t.Errorf("%s: BBR stays without new evidence", name)
		}
	}
}
