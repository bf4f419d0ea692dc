package web

import (
	"context"
	"strings"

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
			return []part{{"events", "eventlist", v.newest(v.site.opt.Source.Events(0), eventsShown)}}, nil
		},
	}
}

// newest returns the last n events, newest first. They call a served group by its title, as the
// rest of the page does.
func (v *visit) newest(events []api.Event, n int) []api.Event {
	out := []api.Event{}
	for i := len(events) - 1; i >= 0 && len(out) < n; i-- {
		e := events[i]
		if title := homeName(v.status.Groups, e.Group); title != e.Group {
			lines := strings.SplitAfter(e.Text, "\n") // further lines may be commands
			lines[0] = strings.Replace(lines[0], "group "+e.Group, "group "+title, 1)
			e.Text = strings.Join(lines, "")
		}
		out = append(out, e)
	}
	return out
}
