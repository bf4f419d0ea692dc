package vmservice

import (
	"context"
	"errors"

	"github.com/weirstor/weir/appliance/machine/power"
	"github.com/weirstor/weir/appliance/protect/vm"
	"github.com/weirstor/weir/intercept/leaf"
)

// returnedVM is the change tracking of a VM that a failback has started, until its adoption.
type returnedVM struct {
	owner  string
	since  map[string]string
	states map[string]leaf.State
}

// StartReturned starts a VM whose disks a failback has given the content with the state hashes. It
// tracks the VM's changes, so that the first round after its adoption needs no full read. After an
// interruption, the VM may be paused until the call is repeated.
func (s *Service) StartReturned(ctx context.Context, c vm.Config, disks map[string]vm.Written, states map[string]leaf.State) error {
	c.Owner = newOwner()
	since, track, unknown := vm.ExpectStart(ctx, c, disks)
	return power.Domain{Libvirt: c.Libvirt, UUID: c.UUID}.StartAfter(ctx, func(ctx context.Context) {
		s.returned.Store(c.UUID, returnedVM{c.Owner, since, states})
		trackErr := track(ctx)
		if err := errors.Join(unknown, trackErr); err != nil {
			s.proc.Log.Info("the first round after a failback may read whole disks", "uuid", c.UUID, "err", err)
		}
	})
}

// inheritTracking passes the tracking of StartReturned, if there is any, to a new protection and
// its protector.
func (s *Service) inheritTracking(machine string, r *record) error {
	found, ok := s.returned.LoadAndDelete(r.UUID)
	if !ok {
		return nil
	}
	v := found.(returnedVM)
	r.Owner = v.owner
	return s.protections.InheritTracking(machine, v.since, v.states)
}
