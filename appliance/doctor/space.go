package doctor

import (
	"context"
	"slices"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/client"
	"github.com/weirstor/weir/admin/forecast"
	"github.com/weirstor/weir/appliance/config"
	"github.com/weirstor/weir/appliance/space"
)

const (
	freeMin       = 1 << 30
	usedMax       = 0.9
	statusTimeout = 5 * time.Second
)

func (r *report) space(all []api.Space) {
	for _, s := range all {
		level, action := OK, "free some space, or enlarge the file system"
		switch {
		case s.FreeBytes < freeMin && slices.Contains(s.Uses, api.SpaceData):
			level, action = Error, "free some space; without it, the hosts' writes wait and then fail"
		case s.FreeBytes < freeMin || s.Used() > usedMax:
			level = Warning
		}
		r.add("disk", level, action, "%s has %s", forecast.Name(s), forecast.Text(s))
		if s.OutageBytes > 0 {
			r.outage(s)
		}
	}
}

func (r *report) outage(s api.Space) {
	text, action := forecast.Outage(s)
	level := OK
	if action != "" {
		level = Warning
	}
	r.add("disk", level, action, "%s", text)
}

// measureSpace prefers the answer of a running daemon, which has the forecasts and knows places
// that the configuration does not name.
func measureSpace(ctx context.Context, c config.Config) []api.Space {
	if daemon, err := client.New(client.Options{Data: c.Data}); err == nil {
		defer daemon.Close()
		ctx, cancel := context.WithTimeout(ctx, statusTimeout)
		defer cancel()
		if st, err := daemon.Status(ctx); err == nil && len(st.Space) > 0 {
			return st.Space
		}
	}
	var w space.Watch
	w.Measure(time.Now(), append([]space.Place{{Path: existing(c.Data), Use: api.SpaceData}}, space.Configured(c)...))
	return w.Latest()
}
