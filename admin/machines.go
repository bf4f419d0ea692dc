package admin

import (
	"context"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/calls"
)

// Machines describes the machines, and stores their hardware with their recovery points.
type Machines interface {
	// MachineList and MachineStatus use cached state, so they answer at once during an outage.
	MachineList() (api.MachineList, error)
	MachineStatus(name string) (api.MachineStatus, error)
	// Machine returns a valid definition even for a group that has none stored.
	Machine(ctx context.Context, in api.MachineRequest) (api.Machine, error)
	// SetMachine is durable on return, and creates a recovery point. After an error the previous
	// definition stays in force. At a node it returns api.ErrUnsupported.
	SetMachine(ctx context.Context, group string, def api.MachineDefinition) (api.Machine, error)
}

// Retirements retires machines. At a gateway, its methods return api.ErrForbidden.
type Retirements interface {
	// RetireMachine returns when the decision is durable. The deletions follow in the background.
	// The call can be repeated.
	RetireMachine(ctx context.Context, machine string, in api.MachineRetire) (api.Retirement, error)
	CancelRetirement(ctx context.Context, machine string) error
}

func machineRoutes(m Machines, r Retirements, labels pointLabels) []*route {
	return []*route{
		jsonRoute(calls.RetireMachine, func(ctx context.Context, in calls.RetireMachineIn) (api.Retirement, error) {
			return r.RetireMachine(ctx, in.Machine, in.Body)
		}),
		emptyRoute(calls.CancelRetirement, func(ctx context.Context, in calls.OfMachine) error { return r.CancelRetirement(ctx, in.Machine) }),
		jsonRoute(calls.ListMachines, func(context.Context, calls.None) (api.MachineList, error) { return m.MachineList() }),
		jsonRoute(calls.GetMachineStatus, func(_ context.Context, in calls.OfMachine) (api.MachineStatus, error) {
			return m.MachineStatus(in.Machine)
		}),
		jsonRoute(calls.GetMachine, func(ctx context.Context, in api.MachineRequest) (api.Machine, error) {
			if err := labels.resolve(ctx, in.Group, &in.Point, noReport); err != nil {
				return api.Machine{}, err
			}
			return m.Machine(ctx, in)
		}),
		jsonRoute(calls.SetMachine, func(ctx context.Context, in calls.ToGroup[api.MachineDefinition]) (api.Machine, error) {
			return m.SetMachine(ctx, in.Group, in.Body)
		}),
	}
}
