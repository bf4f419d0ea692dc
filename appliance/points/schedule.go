package points

import (
	"fmt"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/config/timetable"
)

// scheduledMax limits the snapshots that one schedule keeps at a time.
const scheduledMax = 1000

// parseSchedule validates a schedule.
func parseSchedule(s api.ScheduleSet) (timetable.Times, error) {
	t, err := timetable.Parse(api.Timetable{EverySeconds: s.EverySeconds, At: s.At, Days: s.Days, Zone: s.Zone})
	if err != nil {
		return t, err
	}

	life, err := lifetimeOf(s.ExpireSeconds)
	if err != nil {
		return t, err
	}
	if life.Keep == 0 {
		return t, api.At("expire_seconds", fmt.Errorf("%w: scheduled snapshots need an expiry", api.ErrInvalid))
	}
	if kept := t.Count(life.Keep); kept > scheduledMax {
		return t, api.At("expire_seconds", fmt.Errorf("%w: the schedule would keep %d snapshots at a time, and the limit is %d", api.ErrInvalid, kept, scheduledMax))
	}
	return t, nil
}
