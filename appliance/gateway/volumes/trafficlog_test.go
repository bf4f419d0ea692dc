package volumes

import (
	"testing"
	"time"

	"github.com/weirstor/weir/intercept/durable"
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

func TestTrafficFixture(t *testing.T) {
	var saved map[string][]trafficHour
	if err := durable.ReadJSON("testdata/"+trafficFile, trafficFileBytes, &saved); err != nil {
		t.Fatal(err)
	}

	var log trafficLog
	log.restore(saved)
	day := log.day("4ee3ce5a-5000-88ee-9234-b64fedd27906", time.Date(2027, 1, 2, 12, 0, 0, 0, time.UTC))
	sums := map[string][2]uint64{}
	for _, c := range day.Classes {
		sums[c.Class] = [2]uint64{c.Changed, c.Sent}
	}

	if sums["LargeData"] != [2]uint64{1 << 20, 119} || sums["SmallData"] != [2]uint64{16, 31} {
		t.Errorf("the changed and sent bytes are %v", sums)
	}
}
