package admin

import (
	"context"
	"fmt"
	"net/http"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/auth"
)

// Locks keeps points that nobody at the source can delete.
type Locks interface {
	Lock(ctx context.Context, group string) (api.Lock, error)
	// SetLock replaces the lock of a group, or only tells what room it needs. api.ErrForbidden at a gateway.
	SetLock(ctx context.Context, group string, l api.LockSet) (api.Lock, error)
}

func (s *Server) lockRoutes() []route {
	return []route{
		{Method: http.MethodGet, Path: "/groups/{group}/lock", ID: "getLock",
			Summary: "For how many days the provider locks points of a group", Response: api.Lock{}, Status: http.StatusOK,
			serve: func(ctx context.Context, r *request) (any, error) {
				return s.backend.Lock(ctx, r.segment("group"))
			}},
		{Method: http.MethodPut, Path: "/groups/{group}/lock", ID: "setLock",
			Summary: "At a provider node: set the lock of a group, or tell what room it needs",
			Request: api.LockSet{}, Response: api.Lock{}, Status: http.StatusOK, serve: taking(s.setLock)},
	}
}

// setLock lets no login shorten a lock: who has broken in at the source may have found the passwords of the standby site there.
func (s *Server) setLock(ctx context.Context, r *request, in api.LockSet) (any, error) {
	if in.Shorten && auth.From(ctx).Via != auth.ViaLocal {
		return nil, api.Advise(fmt.Errorf("%w: no login and no API token shortens a lock", api.ErrForbidden),
			"run the command as root on the machine of a provider node")
	}
	return s.backend.SetLock(ctx, r.segment("group"), in)
}
