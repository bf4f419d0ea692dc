package vm

import (
	"context"
	"errors"

	"github.com/weirstor/weir/appliance/protect"
)

// Survey describes a VM before it is protected.
type Survey struct {
	Identity  string
	Size      int64 // of all disks
	Allocated int64 // an estimate of their data that errs towards too little
	Parked    bool  // see protect.ErrParked

	Encrypted []string // the names of the disks that libvirt or QEMU encrypts
}

// Check describes a VM, or returns why it cannot be protected. It opens the disks of a parked VM
// for a moment. If that would keep the VM from starting, it needs mayLock, and otherwise returns
// protect.ErrParked.
func Check(ctx context.Context, c Config, mayLock bool) (Survey, error) {
	s := &Source{config: c}
	inv, err := s.inspect(ctx)
	parked := errors.Is(err, protect.ErrParked)
	if parked && (mayLock || !inv.exclusive()) {
		var done func()
		if done, err = expose(ctx, c, forOneRound); err != nil {
			return Survey{}, err
		}
		defer done()
		inv, err = s.inspect(ctx)
	}

	if err != nil {
		return Survey{}, err
	}

	out := Survey{Identity: inv.Identity, Allocated: inv.allocated(), Parked: parked, Encrypted: inv.encrypted()}
	for _, d := range inv.Disks {
		out.Size += d.Size
	}

	return out, nil
}

// RoundWouldLock reports whether a requested round would keep a parked VM from starting.
func RoundWouldLock(ctx context.Context, c Config) bool {
	inv, err := (&Source{config: c}).inspect(ctx)
	return errors.Is(err, protect.ErrParked) && inv.exclusive()
}
