package admin

import (
	"context"

	"github.com/weirstor/weir/admin/api"
)

func (f *fake) ProtectVMs(context.Context, api.VMProtect) (api.VMProtectResult, error) {
	return api.VMProtectResult{Items: []api.Protection{}}, nil
}

func (f *fake) HostVMs(context.Context, string) (api.HostVMs, error) { return api.HostVMs{}, nil }
