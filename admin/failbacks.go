package admin

import (
	"context"
	"net/http"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/auth"
)

// Failbacks brings a group back to the gateway that it was cut over from.
type Failbacks interface {
	// StartFailback begins, or shows the one that goes on; api.ErrConflict when the gateway holds the group.
	StartFailback(ctx context.Context, group string, in api.FailbackStart) (api.Failback, error)
	// Failback is the one that goes on, or that has failed; api.ErrNotFound when there is none.
	Failback(ctx context.Context, group string) (api.Failback, error)
	// StopFailback ends it; what was filled in is removed, and nothing else has changed.
	StopFailback(ctx context.Context, group string) error
}

func (s *Server) failbackRoutes() []route {
	const path = "/groups/{group}/failback"
	return []route{
		{Method: http.MethodGet, Path: path, ID: "getFailback", Summary: "How far the return of a group to this gateway is",
			Response: api.Failback{}, Status: http.StatusOK, serve: func(ctx context.Context, r *request) (any, error) {
				return s.backend.Failback(ctx, r.segment("group"))
			}},
		{Method: http.MethodPost, Path: path, ID: "startFailback",
			Summary: "Fill this gateway while another one goes on with the group, follow, and take the group when it is handed over",
			Request: api.FailbackStart{}, Response: api.Failback{}, Status: http.StatusAccepted,
			serve: taking(func(ctx context.Context, r *request, in api.FailbackStart) (any, error) {
				// Taking a group that was not handed over is a decision like those of decideGroup.
				if who := auth.From(ctx); in.Lost && !who.Role.May(auth.Admin) {
					return nil, forbidden(who, auth.Admin)
				}
				return s.backend.StartFailback(ctx, r.segment("group"), in)
			})},
		{Method: http.MethodDelete, Path: path, ID: "stopFailback", Summary: "End the return of a group; the gateway stays as it was",
			Status: http.StatusNoContent, serve: func(ctx context.Context, r *request) (any, error) {
				return nil, s.backend.StopFailback(ctx, r.segment("group"))
			}},
	}
}
