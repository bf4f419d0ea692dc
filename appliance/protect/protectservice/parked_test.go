package protectservice

import (
	"testing"
	"time"

	"github.com/weirstor/weir/admin/api"
)

func TestExposureLeavesOutTheParkedPeriod(t *testing.T) {
	at := func(second int64) time.Time { return time.Unix(second, 0) }
	for name, c := range map[string]struct {
		parked api.ParkedPeriod
		want   time.Duration
	}{
		"never parked":            {api.ParkedPeriod{}, 900},
		"shut down after a round": {api.ParkedPeriod{Since: at(130), Until: at(1000)}, 30},
		"read while parked":       {api.ParkedPeriod{Since: at(50), Until: at(1000)}, 0},
		"not seen since":          {api.ParkedPeriod{Since: at(130), Until: at(600)}, 430},
		"parked before the round": {api.ParkedPeriod{Since: at(10), Until: at(90)}, 900},
	} {
		if got := exposure(at(100), at(1000), c.parked); got != c.want*time.Second {
			t.Errorf("%s: got %s, want %d seconds", name, got, c.want)
		}
	}
}
