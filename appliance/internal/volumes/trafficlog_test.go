package volumes

import (
	"testing"
	"time"
)

func TestTrafficLog(t *testing.T) {
	var log trafficLog
	start := time.Date(2026, 12, 24, 14, 30, 0, 0, time.UTC)
	for _, step := range []struct {
		hour, opened  int64
		counter, want uint64
	}{
		{0, 1, 100, 100},
		{0, 1, 100, 100},
		{1, 1, 130, 130},
		{2, 2, 500, 630}, // the group was reopened, and its counter has passed the old value
		{24, 2, 500, 630},
		{25, 2, 500, 530},
		{27, 2, 507, 7},
	} {
		now := start.Add(time.Duration(step.hour) * time.Hour)
		sums := trafficSums{Changed: classBytes{1: 2 * step.counter}, Sent: classBytes{1: step.counter}}
		log.record(now, func() map[string]trafficReading {
			return map[string]trafficReading{"v": {counters{"main", step.opened}, sums}}
		})
		if got := log.day("v", now).Classes[1]; got.Sent != step.want || got.Changed != 2*step.want {
			t.Errorf("%+v: %+v", step, got)
		}
	}
	if saved := log.takeUnsaved(start.Add(27 * time.Hour)); len(saved["v"]) != 1 {
		t.Errorf("expired hours are saved: %v", saved)
	}
}
