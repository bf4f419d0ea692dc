package settings

import (
	"testing"
	"time"

	"github.com/weirstor/weir/replicate/rpc"
)

func TestLimitFollowsSchedule(t *testing.T) {
	const schedule = "08:00-18:00 mon-fri 20Mbit; else 50Mbit"
	l := &Limiter{Target: new(rpc.Limit)}
	if err := l.Set(Limit{Schedule: schedule, Zone: "Europe/Vienna"}); err != nil {
		t.Fatal(err)
	}

	noon := time.Date(2026, 11, 24, 11, 0, 0, 0, time.UTC) // a Tuesday
	for _, tc := range []struct {
		at   time.Time
		want string
	}{{noon, "20Mbit"}, {noon.Add(6 * time.Hour), "50Mbit"}, {noon.Add(24 * time.Hour), "20Mbit"}} {
		l.Step(tc.at)
		if got := l.Describe(); got.InForce != tc.want {
			t.Errorf("at %s: %+v", tc.at, got)
		}
	}
}
