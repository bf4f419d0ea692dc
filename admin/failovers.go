package admin

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"strings"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/auth"
)

// Failovers lets the standby side go on with a group whose gateway is gone. Only providers offer it.
type Failovers interface {
	// Failovers says of each group that has a point what a failover would start, or has.
	Failovers(ctx context.Context) ([]api.Failover, error)
	// Failover fences the gateway and releases one disk for each volume, at the newest point. Called again it finishes what was cut off.
	// api.ErrConflict, before anything is fenced, while the gateway is heard or a volume has no disk.
	Failover(ctx context.Context, in api.FailoverRequest, report func(api.Progress)) (api.Failover, error)
}

func (s *Server) failoverRoutes() []route {
	return []route{
		{Method: http.MethodGet, Path: "/failovers", ID: "listFailovers", Summary: "What a failover of each group would start, or has; at a provider",
			Response: api.FailoverList{}, Status: http.StatusOK,
			serve: func(ctx context.Context, _ *request) (any, error) {
				all, err := s.backend.Failovers(ctx)
				return api.FailoverList{Items: list(all)}, err
			}},
		{Method: http.MethodPost, Path: "/failovers", ID: "failover", Role: auth.Admin, Long: true,
			Summary: "Fence a gateway that is gone, and make the standby disks of its group ready to start on; at a provider",
			Query: []query{{"group", "string", "GATEWAY/GROUP, or its UUID; required"},
				{"disk", "string", "VOLUME=PATH of one of its standby disks, or of a new one at this node; may be repeated"},
				{"without", "string", "a volume that gets no disk; may be repeated"},
				{"force", "boolean", "although the gateway is not known to be gone"},
				{"skip_compare", "boolean", "do not read block devices and NBD exports as a whole first"}},
			Response: api.Failover{}, Status: http.StatusOK, serve: s.failover},
	}
}

func (s *Server) failover(ctx context.Context, r *request) (any, error) {
	q := r.http.URL.Query()
	force, forceErr := r.boolean("force")
	skip, skipErr := r.boolean("skip_compare")
	if err := cmp.Or(forceErr, skipErr); err != nil {
		return nil, err
	}
	in := api.FailoverRequest{Group: q.Get("group"), Disks: map[string]string{}, Without: q["without"], Force: force, SkipCompare: skip}
	if in.Group == "" {
		return nil, fmt.Errorf("%w: group is required", api.ErrInvalid)
	}
	for _, d := range q["disk"] {
		volume, place, _ := strings.Cut(d, "=")
		if place == "" {
			return nil, fmt.Errorf("%w: disk %q is not VOLUME=PATH", api.ErrInvalid, d)
		}
		in.Disks[volume] = place
	}
	return s.backend.Failover(ctx, in, r.report)
}
