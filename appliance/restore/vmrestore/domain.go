package vmrestore

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/digitalocean/go-libvirt"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/machine/virt"
	"github.com/weirstor/weir/appliance/protect/vm"
	"github.com/weirstor/weir/target/backoff"
)

// withLibvirt runs calls on a new connection, because libvirt may be restarted during a restore.
func (t Target) withLibvirt(ctx context.Context, calls func(*libvirt.Libvirt) error) error {
	conn, err := virt.Connect(ctx, t.Libvirt)
	if err != nil {
		return fmt.Errorf("%w: %w", api.ErrUnavailable, err)
	}
	defer conn.Disconnect()
	return conn.Do(ctx, calls)
}

// withDomain is like withLibvirt, and passes the present state of the domain.
func (t Target) withDomain(ctx context.Context, calls func(*libvirt.Libvirt, domain) error) error {
	return t.withLibvirt(ctx, func(l *libvirt.Libvirt) error {
		d, err := readDomain(l, t.UUID)
		if err != nil {
			return err
		}
		return calls(l, d)
	})
}

// domain is a domain at one time.
type domain struct {
	handle  libvirt.Domain
	state   libvirt.DomainState
	reason  int32
	text    string       // the persistent definition; empty if the domain does not exist
	root    *virt.Node   // the same without the guard
	guarded []*virt.Node // the disks that have the guard
}

func readDomain(l *libvirt.Libvirt, uuid string) (domain, error) {
	id, err := virt.ParseUUID(uuid)
	if err != nil {
		return domain{}, fmt.Errorf("%w: %w", api.ErrInvalid, err)
	}

	handle, err := l.DomainLookupByUUID(id)
	if virt.HasCode(err, libvirt.ErrNoDomain) {
		return domain{state: libvirt.DomainShutoff}, nil
	} else if err != nil {
		return domain{}, err
	}

	state, reason, err := l.DomainGetState(handle, 0)
	if err != nil {
		return domain{}, err
	}

	d, err := readDefinition(l, handle, libvirt.DomainXMLInactive|libvirt.DomainXMLSecure) // with the passwords of its displays
	d.state, d.reason = libvirt.DomainState(state), reason
	return d, err
}

func readDefinition(l *libvirt.Libvirt, handle libvirt.Domain, flags libvirt.DomainXMLFlags) (d domain, err error) {
	d.handle = handle
	d.text, err = l.DomainGetXMLDesc(handle, flags)
	if err == nil {
		d.root, err = virt.ParseXML(d.text)
	}
	for _, x := range d.root.All("devices", "disk") {
		if setGuard(x, "") {
			d.guarded = append(d.guarded, x)
		}
	}
	return d, err
}

func (d domain) running() bool { return d.state != libvirt.DomainShutoff }

// storageElements returns the drives, followed by the UEFI variables.
func (d domain) storageElements() []*virt.Node {
	return append(d.root.All("devices", "disk"), d.root.All("os", "nvram")...)
}

func isRemovable(x *virt.Node) bool {
	return x.Attr("device") == "cdrom" || x.Attr("device") == "floppy"
}

// storageOf describes one of the storageElements.
func storageOf(l *libvirt.Libvirt, x *virt.Node) vm.Storage {
	s := vm.StorageOf(x)
	if source := x.Find("source"); x.Attr("type") == "volume" {
		var err error
		if s.Path, err = virt.VolumePath(l, source.Attr("pool"), source.Attr("volume")); err != nil {
			s.Opaque = err.Error()
		}
	}
	return s
}

// setGuard replaces the guard of a disk with suffix, and reports whether it had one.
func setGuard(disk *virt.Node, suffix string) (had bool) {
	for _, source := range disk.All("source") {
		if source.Attr("protocol") != "" && source.Attr("name") == "" { // the default export of an NBD server
			source.Set("name", "")
		}

		for i, a := range source.Attrs {
			if slices.Contains([]string{"file", "dev", "volume", "name"}, a.Name) {
				plain, found := strings.CutSuffix(a.Value, vm.GuardSuffix)
				source.Attrs[i].Value, had = plain+suffix, had || found
			}
		}

		if source.Attr("name") == "" {
			source.Unset("name")
		}
	}

	return had
}

// define stores a definition durably. libvirt syncs the file, but not the rename that publishes it.
// On a journaling file system, the sync of a second definition commits the rename of the first.
func define(l *libvirt.Libvirt, text string) error {
	for range 2 {
		if _, err := l.DomainDefineXMLFlags(text, 0); err != nil {
			return fmt.Errorf("defining the VM: %w", err)
		}
	}
	return nil
}

// Guarded reports whether the domain exists and has the guard.
func Guarded(ctx context.Context, t Target) (guarded bool, err error) {
	err = t.withDomain(ctx, func(_ *libvirt.Libvirt, d domain) error {
		guarded = len(d.guarded) > 0
		return nil
	})
	return guarded, err
}

// Release removes the guard, if there is one, and closes the disks. The latest Sync must have
// succeeded.
func Release(ctx context.Context, t Target) error {
	return t.withDomain(ctx, func(l *libvirt.Libvirt, d domain) error {
		if len(d.guarded) == 0 {
			return nil
		}
		if err := vm.EndDiskServers(l, t.UUID); err != nil {
			return err
		}
		return define(l, d.root.String())
	})
}

func (t Target) config() vm.Config {
	return vm.Config{Libvirt: t.Libvirt, UUID: t.UUID, Exclude: t.Exclude, Scratch: t.Scratch}
}

// Expose is vm.Expose for the domain.
func Expose(ctx context.Context, t Target) (done func(), _ error) { return vm.Expose(ctx, t.config()) }

// Stop asks the guest to shut down, and powers the VM off if it has not done so after patience. A
// paused VM is powered off at once.
func Stop(ctx context.Context, t Target, patience time.Duration) error {
	const poll = 250 * time.Millisecond

	// Only the running QEMU shows a block copy since the last round. After a failure, the copy may
	// count as another disk, and is kept.
	_ = vm.RecordDisks(ctx, t.config())

	for giveUp, asked, off := time.Now().Add(patience), false, false; ; asked = true {
		err := t.withDomain(ctx, func(l *libvirt.Libvirt, d domain) error {
			switch {
			case !d.running():
				off = true
			case d.state != libvirt.DomainRunning && d.state != libvirt.DomainShutdown, time.Now().After(giveUp):
				return l.DomainDestroy(d.handle)
			case !asked:
				_ = l.DomainShutdown(d.handle) // a guest that cannot be asked is powered off later
			}
			return nil
		})
		if off || err != nil && !virt.HasCode(err, libvirt.ErrOperationInvalid) { // it has stopped meanwhile
			return err
		}
		if err := backoff.Sleep(ctx, poll); err != nil {
			return err
		}
	}
}
