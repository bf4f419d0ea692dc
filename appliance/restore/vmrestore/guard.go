package vmrestore

import (
	"cmp"
	"context"
	"slices"

	"github.com/digitalocean/go-libvirt"

	"github.com/weirstor/weir/appliance/machine/diskid"
	"github.com/weirstor/weir/appliance/protect/vm"
)

// guard defines the domain with its new disks and the guard, and makes sure that it has not been
// used since the comparison began.
func (j *job) guard(ctx context.Context) error {
	j.recordIdentities()
	for _, d := range j.disks {
		if d.Name != vm.NVRAMDisk {
			setGuard(d.element, vm.GuardSuffix)
		}
	}

	return j.target.withDomain(ctx, func(l *libvirt.Libvirt, before domain) error {
		if before.running() || before.text != j.domain.text {
			return j.changedError()
		}
		if err := define(l, j.domain.root.String()); err != nil {
			return err
		}

		after, err := readDomain(l, j.target.UUID)
		if err != nil {
			return err
		}
		if !j.Missing && (after.running() || j.checkUnwritten(ctx) != nil) {
			return cmp.Or(define(l, before.text), j.changedError())
		}

		if j.Missing && j.target.Autostart {
			if err := l.DomainSetAutostart(after.handle, 1); err != nil {
				return err
			}
		}

		// A saved image has its own definition, which lacks the guard.
		if saved, err := l.DomainHasManagedSaveImage(after.handle, 0); err != nil || saved == 0 {
			return err
		}
		if err := l.DomainManagedSaveRemove(after.handle, 0); err != nil {
			return err
		}
		return define(l, after.text) // the definition commits the removal
	})
}

// guardUnstamped sets the guard before the comparison if a disk has no stamp, because nothing would
// show that the VM has run meanwhile. unguard puts the definition back.
func (j *job) guardUnstamped(ctx context.Context) (unguard func() error, _ error) {
	if j.Guarded || j.Missing || !slices.ContainsFunc(j.disks, (*disk).unstamped) {
		return func() error { return nil }, nil
	}

	original := j.domain.text
	unguard = func() error {
		return Release(context.WithoutCancel(ctx), j.target)
	}

	return unguard, j.target.withDomain(ctx, func(l *libvirt.Libvirt, before domain) error {
		if before.running() || before.text != original {
			return j.changedError()
		}

		for _, x := range diskid.Elements(before.root) {
			if slices.Contains(j.Images, diskid.Source(x)) {
				setGuard(x, vm.GuardSuffix)
			}
		}

		if err := define(l, before.root.String()); err != nil {
			return err
		}

		after, err := readDomain(l, j.target.UUID)
		if err == nil && after.running() {
			return cmp.Or(define(l, original), j.changedError())
		}

		j.domain.text = after.text
		return err
	})
}
