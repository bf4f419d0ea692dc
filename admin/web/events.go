package web

import (
	"context"

	"github.com/weirstor/weir/admin/api"
)

const eventsShown = 200

func (s *Site) eventsPage() *page {
	return &page{
		path: "/events",
		file: "events.html",
		nav:  "events",
		role: RoleViewer,
		open: func(_ context.Context, v *visit) error {
			v.title = "Events"
			return nil
		},
		parts: func(_ context.Context, v *visit) ([]part, error) {
			return []part{{"events", "eventlist", newest(v.site.opt.Source.Events(0), eventsShown)}}, nil
		},
	}
}

// newest returns the last n events, newest first.
func newest(events []api.Event, n int) []api.Event {
	out := []api.Event{}
	for i := len(events) - 1; i >= 0 && len(out) < n; i-- {
		out = append(out, events[i])
	}
	return out
}
