package admin

import (
	"context"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/calls"
)

// MachineRestorer puts the machines of a gateway back to recovery points.
type MachineRestorer interface {
	// RestoreVM returns when the VM's disks are verified and on stable storage. If ctx or the
	// process ends after the first write, the gateway finishes the restore by itself.
	RestoreVM(ctx context.Context, machine string, in api.MachineRestore, report func(api.Progress)) (api.MachineRestored, error)
	// PrepareRescue is the gateway's part of a restore whose disks the caller writes. It takes a
	// failed-over server back.
	PrepareRescue(ctx context.Context, machine string, in api.MachineRestore, report func(api.Progress)) (api.MachineRestored, error)
}

func restoreRoutes(b MachineRestorer, labels pointLabels) []*route {
	return []*route{
		progressRoute(calls.RestoreMachine, func(ctx context.Context, in calls.RestoreMachineIn, report func(api.Progress)) (api.MachineRestored, error) {
			if err := labels.resolve(ctx, in.Machine, &in.Body.Point, report); err != nil {
				return api.MachineRestored{}, err
			}
			if in.Rescue {
				return b.PrepareRescue(ctx, in.Machine, in.Body, report)
			}
			return b.RestoreVM(ctx, in.Machine, in.Body, report)
		}),
	}
}
