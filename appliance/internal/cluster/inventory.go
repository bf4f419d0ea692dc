package cluster

import (
	"context"
	"errors"

	"google.golang.org/protobuf/proto"

	"github.com/weirstor/weir/appliance/internal/apierr"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/replicate/rpc"
)

// Records reads and changes the records of machines and hosts.
type Records struct{ Calls rpc.ProviderClient }

// MachineRecord returns the leader's record of a group's machine, which has version 0 if there is
// none. The status has the same record in GroupStatus.Machine, but may be outdated. The error is
// rpc.ErrTooOld until all nodes keep such records.
func (c Records) MachineRecord(ctx context.Context, group ident.GroupID) (*rpc.MachineRecord, error) {
	return c.ChangeMachine(ctx, group, func(*rpc.MachineRecord) error { return nil })
}

// ChangeMachine applies change to the result of MachineRecord, stores it if it differs, and returns
// the stored record. change is called again if the record has changed in the meantime, or if a
// reply was lost. Its error is returned as it is.
func (c Records) ChangeMachine(ctx context.Context, group ident.GroupID, change func(*rpc.MachineRecord) error) (*rpc.MachineRecord, error) {
	return compareAndSwap(ctx, change, func(ctx context.Context, next *rpc.MachineRecord) (*rpc.MachineRecord, error) {
		r, err := c.Calls.ChangeMachine(ctx, &rpc.ChangeMachineRequest{Group: group.UUID[:], Record: next})
		return r.GetRecord(), err
	})
}

// ChangeHost is like ChangeMachine for the record of a host. role is rights.Gateway or rights.Node.
func (c Records) ChangeHost(ctx context.Context, role, name string, change func(*rpc.HostRecord) error) (*rpc.HostRecord, error) {
	return compareAndSwap(ctx, change, func(ctx context.Context, next *rpc.HostRecord) (*rpc.HostRecord, error) {
		r, err := c.Calls.ChangeHost(ctx, &rpc.ChangeHostRequest{Role: role, Name: name, Record: next})
		return r.GetRecord(), err
	})
}

// compareAndSwap changes a record through call, which only reads if its argument is nil.
func compareAndSwap[M proto.Message](ctx context.Context, change func(M) error, call func(context.Context, M) (M, error)) (none M, _ error) {
	ctx, cancel := context.WithTimeout(ctx, LongTimeout)
	defer cancel()

	for {
		old, err := call(ctx, none)
		if err != nil {
			return none, apierr.FromCluster(err)
		}

		next := proto.CloneOf(old)
		if err := change(next); err != nil || proto.Equal(old, next) {
			return old, err
		}
		if stored, err := call(ctx, next); !errors.Is(err, rpc.ErrExists) {
			return stored, apierr.FromCluster(err)
		}
	}
}
