package admin

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"time"

	"github.com/weirstor/weir/admin/api"
)

// Reverter brings volumes back to a point.
type Reverter interface {
	// Revert keeps the present state as a named point, reverts, and returns when the standby disks have followed. api.ErrConflict while a
	// host is attached. Once it writes, it is finished whatever becomes of ctx or of the process.
	Revert(ctx context.Context, group string, in api.RevertRequest, report func(api.Progress)) (api.Revert, error)
}

func (s *Server) revertRoutes() []route {
	return []route{
		{Method: http.MethodPost, Path: "/groups/{group}/revert", ID: "revert", Long: true,
			Summary: "Make a volume, or all, what they were at a point; the present state is kept as a named point",
			Query: []query{{"volume", "string", "the volume to revert"},
				{"all_volumes", "boolean", "instead of volume: all that the point has"},
				{"point", "string", "name or end sequence"},
				{"time", "string", "RFC 3339; without point, or if there is no such point: the newest one that is not after it"},
				{"dry_run", "boolean", "change nothing, and say what would be done"},
				{"yes", "boolean", "in mode sync, although hosts of other volumes wait meanwhile"}},
			Response: api.Revert{}, Status: http.StatusOK, serve: s.revert},
	}
}

func (s *Server) revert(ctx context.Context, r *request) (any, error) {
	q := r.http.URL.Query()
	all, allErr := r.boolean("all_volumes")
	dry, dryErr := r.boolean("dry_run")
	yes, yesErr := r.boolean("yes")
	in := api.RevertRequest{Volume: q.Get("volume"), Point: q.Get("point"), DryRun: dry, Yes: yes}
	err := cmp.Or(allErr, dryErr, yesErr)
	switch {
	case err != nil:
		return nil, err
	case all == (in.Volume != ""):
		return nil, fmt.Errorf("%w: give either volume or all_volumes", api.ErrInvalid)
	case q.Has("time"):
		if in.Time, err = time.Parse(time.RFC3339, q.Get("time")); err != nil {
			return nil, fmt.Errorf("%w: time %q is not like 2026-12-24T14:00:00Z", api.ErrInvalid, q.Get("time"))
		}
	case in.Point == "":
		return nil, fmt.Errorf("%w: point or time is required", api.ErrInvalid)
	}
	return s.backend.Revert(ctx, r.segment("group"), in, r.report)
}
