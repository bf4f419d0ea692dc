package admin

import (
	"context"

	"github.com/weirstor/weir/admin/api"
)

func (f *fake) Revert(_ context.Context, _ string, in api.RevertRequest, _ func(api.Progress)) (api.Revert, error) {
	return api.Revert{Volumes: []api.RevertVolume{{Name: in.Volume}}, DryRun: in.DryRun}, nil
}
