package admin

import (
	"context"

	"github.com/weirstor/weir/admin/api"
)

func (f *fake) RestoreVM(ctx context.Context, machine string, in api.MachineRestore, _ func(api.Progress)) (api.MachineRestored, error) {
	return f.PrepareRescue(ctx, machine, in, nil)
}

func (f *fake) PrepareRescue(_ context.Context, machine string, in api.MachineRestore, _ func(api.Progress)) (api.MachineRestored, error) {
	return api.MachineRestored{Machine: machine, DryRun: in.DryRun, Disks: []api.RestoredDisk{}}, nil
}
