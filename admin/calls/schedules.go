package calls

import (
	"slices"

	"github.com/weirstor/weir/admin/api"
)

// Snapshot schedules.
var (
	ListSchedules = declare[OfGroup, api.ScheduleList]("listSchedules", "GET /groups/{group}/schedules", Spec{
		Summary: "The snapshot schedules of a group",
	})

	SetSchedule = declare[SetScheduleIn, api.Schedule]("setSchedule", "PUT /groups/{group}/schedules/{schedule}", Spec{
		Summary: "Create or change a snapshot schedule",
		State:   scheduleState,
		keeps: keeping(ListSchedules, func(in *SetScheduleIn, now api.ScheduleList, _ []byte) {
			for _, s := range now.Items {
				if s.Name == in.Schedule {
					in.Body = s.ScheduleSet
					in.Body.Days = slices.Clone(s.Days)
				}
			}
		}),
	})

	DeleteSchedule = declare[OfSchedule, None]("deleteSchedule", "DELETE /groups/{group}/schedules/{schedule}", Spec{
		Summary: "Delete a snapshot schedule; its snapshots stay until they expire",
		State:   scheduleState,
	})
)

var scheduleState = &State{ListSchedules.Spec, func(answer any, path func(string) string) any {
	for _, s := range answer.(api.ScheduleList).Items {
		if s.Name == path("schedule") {
			return s.ScheduleSet
		}
	}
	return nil
}}

// OfSchedule names a snapshot schedule of a group.
type OfSchedule struct {
	Group    string `path:"group"`
	Schedule string `path:"schedule"`
}

// SetScheduleIn is the input of SetSchedule.
type SetScheduleIn struct {
	OfSchedule
	Body api.ScheduleSet
}
