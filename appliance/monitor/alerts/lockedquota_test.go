package alerts

import (
	"strings"
	"testing"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/config"
)

func TestLockRoomTellsWhenItIsFull(t *testing.T) {
	for _, x := range []struct {
		days  uint32
		held  int64
		fires int
	}{{0, 75, 0}, {7, 70, 0}, {7, 75, 1}} {
		e := NewEngine(mustRules(t, config.Alerts{}, 0))
		e.Step(start, Evaluate(&Facts{Status: api.Status{Groups: []api.Group{{
			Name:  "main",
			Quota: &api.Quota{Bytes: 100, Held: x.held},
			Kept:  &api.Kept{LockDays: x.days, GrowthBytes: 10},
		}}}}))

		if len(e.open) != x.fires {
			t.Errorf("%+v: %d alerts", x, len(e.open))
		}

		for _, a := range e.open {
			if !strings.Contains(a.Text, "full in 2.5 days") {
				t.Errorf("the alert says %q", a.Text)
			}
		}
	}
}
