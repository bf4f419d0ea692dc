package points

import (
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/gateway/group"
	"github.com/weirstor/weir/intercept/ident"
)

func TestScheduledTimes(t *testing.T) {
	for _, c := range []struct {
		schedule    api.ScheduleSet
		since, want string // in UTC
	}{
		{api.ScheduleSet{Zone: "UTC"}, "2026-12-31T00:00:00Z", "01-01 00:00, 01-02 00:00, 01-03 00:00"},
		{api.ScheduleSet{
			Zone:         "UTC",
			EverySeconds: 8 * 3600,
			At:           "22:15",
		}, "2026-12-01T07:00:00Z", "12-01 14:15, 12-01 22:15, 12-02 06:15"},
		{api.ScheduleSet{
			Zone: "Asia/Tokyo",
			At:   "2:00",
			Days: []string{"Mon", "thu"},
		}, "2026-12-01T00:00:00Z", "12-02 17:00, 12-06 17:00, 12-09 17:00"},
		{api.ScheduleSet{Zone: "Europe/Vienna", At: "02:30"}, "2026-03-28T00:00:00Z", "03-28 01:30, 03-29 01:30, 03-30 00:30"},
		{api.ScheduleSet{Zone: "Europe/Vienna", At: "02:30"}, "2026-10-24T00:00:00Z", "10-24 00:30, 10-25 01:30, 10-26 01:30"},
	} {
		c.schedule.ExpireSeconds = 1
		times, err := parseSchedule(c.schedule)
		at, _ := time.Parse(time.RFC3339, c.since)
		must(t, err)

		var got []string
		for range 3 {
			at = times.Next(at)
			got = append(got, at.UTC().Format("01-02 15:04"))
		}

		if strings.Join(got, ", ") != c.want {
			t.Errorf("%+v: got %q, want %s", c.schedule, got, c.want)
		}
	}
}

func TestInvalidSchedules(t *testing.T) {
	for _, c := range []struct {
		field string
		api.ScheduleSet
	}{
		{"every_seconds", api.ScheduleSet{EverySeconds: 7 * 3600}}, {"every_seconds", api.ScheduleSet{EverySeconds: 30}},
		{"every_seconds", api.ScheduleSet{EverySeconds: -60}}, {"at", api.ScheduleSet{At: "24:00"}}, {"days", api.ScheduleSet{Days: []string{"mo"}}},
		{"zone", api.ScheduleSet{Zone: "Vienna"}}, {"expire_seconds", api.ScheduleSet{}}, {"expire_seconds", api.ScheduleSet{ExpireSeconds: 1 << 62}},
		{"expire_seconds", api.ScheduleSet{EverySeconds: 60, ExpireSeconds: 86400}},
	} {
		if _, err := parseSchedule(c.ScheduleSet); !errors.Is(err, api.ErrInvalid) || api.ProblemOf(err).Field != c.field {
			t.Errorf("%+v: %v", c, err)
		}
	}
}

func TestLockedSnapshotDelaysNoOtherExpiry(t *testing.T) {
	s := NewScheduler(nil, nil)
	s.failures[task{"g", expiring, "locked"}] = failure{retry: time.Now().Add(time.Hour)}

	due := []group.Expiry{{Name: "locked"}, {Name: "other"}}
	if ready := s.withoutDelayed("g", due); !slices.Equal(ready, due[1:]) {
		t.Errorf("ready: %v", ready)
	}
	if s.withoutDelayed("g", due[1:]); len(s.failures) > 0 {
		t.Errorf("the failure outlasts its snapshot: %v", s.failures)
	}
}

func TestNewestScheduledSnapshotIsNotDue(t *testing.T) {
	now := time.Now()
	r := group.Record{Schedules: []group.Schedule{{Name: "nightly"}}}
	for i, e := range [][2]string{{"old", "nightly"}, {"manual", ""}, {"orphan", "deleted"}, {"newest", "nightly"}, {"unsent", "nightly"}} {
		r.Expiries = append(r.Expiries, group.Expiry{
			End:      ident.Seq(i + 1),
			Name:     e[0],
			Lifetime: group.Lifetime{Schedule: e[1]},
			At:       now,
		})
	}

	r.Expiries[4].At = now.Add(time.Second)
	var got []string
	for _, e := range dueExpiries(r, ident.GroupID{}, 4, now) {
		got = append(got, e.Name)
	}

	if strings.Join(got, " ") != "old manual orphan" {
		t.Errorf("due: %q", got)
	}
}
