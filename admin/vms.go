package admin

import (
	"context"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/calls"
)

// VMProtector copies the VMs of the gateway's host.
type VMProtector interface {
	// ProtectVMs returns once the request is on stable storage. It does not wait for the first
	// copy.
	ProtectVMs(ctx context.Context, in api.VMProtect) (api.VMProtectResult, error)
	// HostVMs lists the VMs of a libvirt daemon. Without a URI, that is one which the gateway
	// already uses, or else the system's.
	HostVMs(ctx context.Context, uri string) (api.HostVMs, error)
}

func vmRoutes(b VMProtector) []*route {
	return []*route{
		jsonRoute(calls.ProtectVMs, func(ctx context.Context, in calls.With[api.VMProtect]) (api.VMProtectResult, error) {
			return b.ProtectVMs(ctx, in.Body)
		}),
	}
}

// HostVMs implements web.Source.
func (p pageSource) HostVMs(ctx context.Context, uri string) (api.HostVMs, error) {
	return p.backend.VMs.HostVMs(ctx, uri)
}
