package vm

import (
	"cmp"
	"context"
	"encoding/hex"
	"errors"
	"slices"

	"github.com/digitalocean/go-libvirt"

	"github.com/weirstor/weir/appliance/machine/virt"
	"github.com/weirstor/weir/intercept/durable"
)

// RunState says whether a VM runs on this host. A higher value is closer to running.
type RunState int

const (
	Missing  RunState = iota // libvirt does not know the VM
	Migrated                 // it is defined, but has migrated to another host
	Off
	InTransit // it is starting, or is paused for a migration in either direction
	Paused
	Running
)

// Active reports whether the VM has a QEMU that is not in transit.
func (s RunState) Active() bool { return s == Running || s == Paused }

// Presence is a VM with its state.
type Presence struct {
	Domain
	State   RunState
	Arrived bool // it has been running since it was migrated to this host
}

// Presences returns the VMs of a libvirt daemon by UUID. It makes one call, which waits for no VM.
func Presences(ctx context.Context, uri string) (map[string]Presence, error) {
	var records []libvirt.DomainStatsRecord
	err := virt.Call(ctx, uri, func(l *libvirt.Libvirt) (err error) {
		records, err = l.ConnectGetAllDomainStats(nil, uint32(libvirt.DomainStatsState), 0)
		return err
	})
	if err != nil {
		return nil, err
	}

	out := make(map[string]Presence, len(records))
	for _, r := range records {
		if IsDiskServer(r.Dom.Name) {
			continue
		}
		values := map[string]int32{}
		for _, param := range r.Params {
			values[param.Field], _ = param.Value.I.(int32)
		}
		state, reason := libvirt.DomainState(values["state.state"]), values["state.reason"]
		d := Domain{Name: r.Dom.Name, UUID: hex.EncodeToString(r.Dom.UUID[:])}
		out[d.UUID] = Presence{d, runState(state, reason), state == libvirt.DomainRunning && reason == int32(libvirt.DomainRunningMigrated)}
	}

	return out, nil
}

func runState(state libvirt.DomainState, reason int32) RunState {
	switch state {
	case libvirt.DomainShutoff:
		if reason == int32(libvirt.DomainShutoffMigrated) {
			return Migrated
		}
		return Off
	case libvirt.DomainPaused:
		switch libvirt.DomainPausedReason(reason) {
		case libvirt.DomainPausedMigration, libvirt.DomainPausedStartingUp, libvirt.DomainPausedPostcopy, libvirt.DomainPausedPostcopyFailed:
			return InTransit
		}
		return Paused
	case libvirt.DomainCrashed, libvirt.DomainPmsuspended:
		return Paused
	}

	return Running
}

// Details describes a VM's state and storage.
type Details struct {
	State     RunState
	Ending    bool // the state is Running, but the guest has stopped and its QEMU is exiting
	Autostart bool
	Disks     []Location
}

// Location says where a disk is stored.
type Location struct {
	Disk   string // such as vda
	Format string
	Source string // a path, or the name of a network disk's export
}

// Look returns the details of a VM. With libvirt, it does not wait for QEMU.
func Look(ctx context.Context, c Config) (d Details, err error) {
	err = withHypervisor(ctx, c, func(ctx context.Context, h hypervisor) error {
		if v, ok := h.(*libvirtVM); ok {
			return v.look(ctx, &d)
		}

		inv, err := h.inspect(ctx)
		switch {
		case !inv.Running:
			d.State = Off
		case inv.Paused:
			d.State = Paused
		default:
			d.State = Running
		}

		for _, x := range inv.Disks {
			d.Disks = append(d.Disks, Location{x.Name, x.Format, x.Image})
		}

		return err
	})
	if errors.Is(err, errGone) || errors.Is(err, errMigrated) {
		return Details{}, nil
	}
	return d, err
}

func (v *libvirtVM) look(ctx context.Context, d *Details) error {
	return v.conn.Do(ctx, func(l *libvirt.Libvirt) error {
		state, reason, noState := l.DomainGetState(v.domain, 0)
		autostart, noFlag := l.DomainGetAutostart(v.domain)
		domain, noDefinition := v.liveDefinition(l)
		if err := cmp.Or(noState, noFlag, noDefinition); err != nil {
			return err
		}

		d.State, d.Autostart = runState(libvirt.DomainState(state), reason), autostart != 0
		d.Ending = libvirt.DomainState(state) == libvirt.DomainShutdown

		for _, x := range domain.All("devices", "disk") {
			if own := diskOf(x); x.Attr("device") == "disk" && !slices.Contains(v.config.Exclude, own.Name) {
				d.Disks = append(d.Disks, Location{own.Name, own.Format, cmp.Or(own.Image, x.Find("source").Attr("name"))})
			}
		}

		return nil
	})
}

// Pause stops the processors of a running VM.
func Pause(ctx context.Context, c Config) error {
	return withHypervisor(ctx, c, func(ctx context.Context, h hypervisor) error { return h.setPaused(ctx, true) })
}

// SetAutostart sets whether libvirt starts a VM when the host boots. It does nothing for a VM that
// libvirt has no definition of.
func SetAutostart(ctx context.Context, c Config, on bool) error {
	var flag int32
	if on {
		flag = 1
	}

	err := withHypervisor(ctx, c, func(ctx context.Context, h hypervisor) error {
		v, ok := h.(*libvirtVM)
		if !ok {
			return nil
		}
		return v.conn.Do(ctx, func(l *libvirt.Libvirt) error { return l.DomainSetAutostart(v.domain, flag) })
	})
	if errors.Is(err, errGone) || virt.HasCode(err, libvirt.ErrOperationInvalid) { // the latter is for a transient VM
		return nil
	}
	return err
}

// ResetState replaces the state in dir, which no Source may be using, with that of a new
// protection. If the VM may have left this host in the meantime, its images are read only once it
// has been seen running or was shut down here.
func ResetState(files durable.Files, dir string, mayHaveLeft bool) error {
	var st state
	if mayHaveLeft {
		st.Seen = seenLeaving
	}
	return stateFile(dir).Write(files, st)
}
