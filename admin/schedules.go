package admin

import (
	"context"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/calls"
)

// Schedules manages the snapshot schedules of a gateway's groups. A change is on stable storage
// when its method returns.
type Schedules interface {
	Schedules(group string) ([]api.Schedule, error)
	// SetSchedule creates or replaces a schedule. Existing snapshots keep their expiry.
	SetSchedule(group, name string, in api.ScheduleSet) (api.Schedule, error)
	DeleteSchedule(group, name string) error
}

func scheduleRoutes(b Schedules) []*route {
	return []*route{
		jsonRoute(calls.ListSchedules, func(_ context.Context, in calls.OfGroup) (api.ScheduleList, error) {
			items, err := b.Schedules(in.Group)
			return api.ScheduleList{Items: items}, err
		}),
		jsonRoute(calls.SetSchedule, func(_ context.Context, in calls.SetScheduleIn) (api.Schedule, error) {
			return b.SetSchedule(in.Group, in.Schedule, in.Body)
		}),
		emptyRoute(calls.DeleteSchedule, func(_ context.Context, in calls.OfSchedule) error {
			return b.DeleteSchedule(in.Group, in.Schedule)
		}),
	}
}
