package vmrestore

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"time"

	"github.com/digitalocean/go-libvirt"

	"github.com/weirstor/weir/appliance/machine/diskid"
	"github.com/weirstor/weir/appliance/machine/power"
	"github.com/weirstor/weir/appliance/protect/vm"
	"github.com/weirstor/weir/intercept/vfs"
)

// Power returns the power controls of the domain.
func (t Target) Power() power.Domain { return power.Domain{Libvirt: t.Libvirt, UUID: t.UUID} }

// Halt is like Stop, but calls save between the shutdown of the guest and the end of QEMU, while
// the dirty bitmaps still exist. It returns the Plan.Stamp of images that have the content that
// save has seen. After an error, the VM may be running, paused or off.
func Halt(ctx context.Context, t Target, patience time.Duration, save func() error) (stamp string, err error) {
	_ = vm.RecordDisks(ctx, t.config()) // as in Stop
	if err := t.Power().HaltWithin(ctx, patience); err != nil {
		return "", err
	}

	err = t.Power().OffAfter(ctx, func() error {
		if err := t.withDomain(ctx, t.checkHaltable); err != nil {
			return err
		}
		if err := save(); err != nil {
			return err
		}
		return t.withDomain(ctx, t.checkHaltable)
	})
	if err == nil {
		err = t.Power().AwaitOff(ctx)
	}
	if err != nil {
		return "", err
	}

	err = t.withDomain(ctx, func(l *libvirt.Libvirt, d domain) error {
		j := &job{target: t, domain: d, headers: map[string]headers{}, Plan: Plan{Running: d.running()}}
		stamp = j.stampDomain(ctx, l)
		return nil
	})
	return stamp, err
}

func (d domain) paused() bool {
	return d.state == libvirt.DomainPaused && libvirt.DomainPausedReason(d.reason) == libvirt.DomainPausedUser
}

// checkHaltable returns an error unless QEMU outlives the guest's shutdown, and has open exactly
// the images that a restore would overwrite.
func (t Target) checkHaltable(l *libvirt.Libvirt, d domain) error {
	if d.state != libvirt.DomainRunning && !d.paused() {
		return errors.New("the VM is neither running nor paused by a user")
	}

	live, err := readDefinition(l, d.handle, 0)
	if err != nil {
		return err
	}
	if action := cmp.Or(live.root.Find("on_reboot").Content(), "restart"); action != "restart" && !d.paused() {
		return fmt.Errorf("the VM's on_reboot is %s, so its change tracking ends with its shutdown", action)
	}
	if !slices.Equal(t.protectedImages(live), t.protectedImages(d)) {
		return errors.New("the VM runs with other disks than its definition has")
	}

	for _, x := range diskid.Elements(d.root) {
		if s := storageOf(l, x); t.protects(s) && isFile(x, s) && x.Find("readonly") == nil {
			if err := (vfs.OS{}).CheckNoWriter(s.Path); err == nil || errors.Is(err, os.ErrNotExist) {
				return fmt.Errorf("%s was deleted or replaced while the VM was running", s.Path)
			}
		}
	}

	return nil
}

// protectedImages returns a sorted list with the name, format and source of each protected disk.
func (t Target) protectedImages(d domain) (list []string) {
	for _, x := range slices.DeleteFunc(d.storageElements(), isRemovable) {
		if s := vm.StorageOf(x); t.protects(s) {
			list = append(list, s.Name+" "+s.Format+" "+s.Source)
		}
	}
	slices.Sort(list)
	return list
}
