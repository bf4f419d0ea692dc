package admin

import "github.com/weirstor/weir/admin/api"

func (f *fake) Schedules(string) ([]api.Schedule, error) { return nil, nil }

func (f *fake) SetSchedule(group, name string, in api.ScheduleSet) (api.Schedule, error) {
	return api.Schedule{Group: group, Name: name, ScheduleSet: in}, nil
}

func (f *fake) DeleteSchedule(_, _ string) error { return nil }
