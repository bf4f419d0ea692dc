package vm

import (
	"cmp"
	"context"
	"encoding/hex"
	"encoding/json"
	"encoding/xml"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/digitalocean/go-libvirt"

	"github.com/weirstor/weir/appliance/machine/virt"
	"github.com/weirstor/weir/appliance/machine/virt/qmp"
)

// Domain is a VM that libvirt knows.
type Domain struct {
	Name string
	UUID string // for Config.UUID
}

// Domains lists the VMs of a libvirt daemon by name, whether they run or not.
func Domains(ctx context.Context, uri string) (list []Domain, err error) {
	conn, err := virt.Connect(ctx, uri)
	if err != nil {
		return nil, err
	}
	defer conn.Disconnect()
	err = conn.Do(ctx, func(l *libvirt.Libvirt) error {
		domains, _, err := l.ConnectListAllDomains(1, 0)
		for _, d := range domains {
			list = append(list, Domain{Name: d.Name, UUID: hex.EncodeToString(d.UUID[:])})
		}
		return err
	})
	slices.SortFunc(list, func(a, b Domain) int { return strings.Compare(a.Name, b.Name) })
	return list, err
}

// libvirtVM is the hypervisor of a VM that libvirt manages.
type libvirtVM struct {
	config Config
	conn   *virt.Conn
	domain libvirt.Domain
}

func connectLibvirt(ctx context.Context, c Config) (hypervisor, error) {
	id, err := hex.DecodeString(c.UUID)
	if err != nil || len(id) != len(libvirt.UUID{}) {
		return nil, fmt.Errorf("%q is not the UUID of a domain", c.UUID)
	}
	conn, err := virt.Connect(ctx, c.Libvirt)
	if err != nil {
		return nil, err
	}
	v := &libvirtVM{config: c, conn: conn}
	err = conn.Do(ctx, func(l *libvirt.Libvirt) (err error) {
		v.domain, err = l.DomainLookupByUUID(libvirt.UUID(id))
		return err
	})
	if virt.HasCode(err, libvirt.ErrNoDomain) {
		err = errGone
	}
	if err != nil {
		conn.Disconnect()
		return nil, err
	}
	return v, nil
}

func (v *libvirtVM) close() { v.conn.Disconnect() }

func (v *libvirtVM) running(ctx context.Context) (bool, error) {
	var state int32
	err := v.conn.Do(ctx, func(l *libvirt.Libvirt) (err error) {
		state, _, err = l.DomainGetState(v.domain, 0)
		return err
	})
	return libvirt.DomainState(state) != libvirt.DomainShutoff, err
}

func (v *libvirtVM) inspect(ctx context.Context) (inventory, error) {
	inv := inventory{Identity: v.config.UUID}
	var live string
	err := v.conn.Do(ctx, func(l *libvirt.Libvirt) error {
		state, reason, err := l.DomainGetState(v.domain, 0)
		if err != nil {
			return err
		}
		if err := inv.setState(libvirt.DomainState(state), reason); err != nil {
			return err
		}
		if inv.Paused && libvirt.DomainPausedReason(reason) == libvirt.DomainPausedMigration && v.busy(ctx) { // its disks may be incomplete
			return fmt.Errorf("the VM is migrating; %w", errBusy)
		}
		if !inv.Running && (inv.Ending == endUnknown || inv.Ending == endFailed) {
			if saved, err := l.DomainHasManagedSaveImage(v.domain, 0); err == nil && saved != 0 {
				inv.Ending = endedHere
			}
		}
		if live, err = l.DomainGetXMLDesc(v.domain, 0); err != nil {
			return err
		}
		// This form has the processor as it is configured, rather than as it was resolved for this host.
		inv.XML, err = l.DomainGetXMLDesc(v.domain, libvirt.DomainXMLMigratable)
		return err
	})
	if errors.Is(err, errMigrated) || errors.Is(err, errBusy) {
		return inv, err
	} else if err != nil {
		return inv, fmt.Errorf("reading the VM's definition from libvirt: %w", err)
	}
	var domain domainXML
	if err := xml.Unmarshal([]byte(live), &domain); err != nil {
		return inv, fmt.Errorf("reading the VM's definition from libvirt: %w", err)
	}
	var devices []blockDevice
	if inv.Running {
		if err := v.monitor(ctx, "query-block", nil, &devices); err != nil {
			return inv, err
		}
		if err := v.checkSameDisks(ctx, domain); err != nil {
			return inv, err
		}
	}
	inv.Devices = len(devices)
	for _, x := range domain.Disks {
		d := diskOf(x)
		if x.attr("device") == "cdrom" || x.attr("device") == "floppy" || slices.Contains(v.config.Exclude, d.Name) {
			continue
		}
		if why := unprotectable(x); why != "" {
			inv.skip(d, why)
			continue
		}
		if inv.Running {
			i := slices.IndexFunc(devices, func(b blockDevice) bool { return b.Node != nil && b.belongsTo(x.child("alias").attr("name")) })
			if i < 0 {
				return inv, fmt.Errorf("libvirt lists disk %s, but QEMU does not", d.Name)
			}
			devices[i].fill(&d)
		} else if x.attr("type") == "volume" {
			if d.Image, err = v.volumePath(ctx, x.child("source")); err != nil {
				d.Opaque = err.Error()
			}
		}
		inv.Disks = append(inv.Disks, d)
	}
	if path := cmp.Or(domain.NVRAM.path(), strings.TrimSpace(domain.NVRAM.Text)); !inv.Running && (path != "" || len(domain.NVRAM.Children) > 0) {
		inv.NVRAM = &disk{Image: path, Format: cmp.Or(domain.NVRAM.attr("format"), "raw"), Opaque: domain.NVRAM.opaque()}
	} else {
		inv.NVRAM = nvramOf(devices)
	}
	return inv, nil
}

// checkSameDisks returns errChanged unless the VM still has the disks of before. A monitor command waits for a hot-plug to end, but
// reading the definition does not, so a definition that was read first may lack a disk that QEMU has already listed.
func (v *libvirtVM) checkSameDisks(ctx context.Context, before domainXML) error {
	var now domainXML
	err := v.conn.Do(ctx, func(l *libvirt.Libvirt) error {
		live, err := l.DomainGetXMLDesc(v.domain, 0)
		if err != nil {
			return err
		}
		return xml.Unmarshal([]byte(live), &now)
	})
	if err != nil {
		return fmt.Errorf("reading the VM's definition from libvirt: %w", err)
	}
	if !slices.EqualFunc(before.Disks, now.Disks, func(a, b element) bool { return diskOf(a).Name == diskOf(b).Name }) {
		return errChanged
	}
	return nil
}

// setState records a domain's state. A migrated domain stays defined.
func (inv *inventory) setState(state libvirt.DomainState, reason int32) error {
	inv.Running, inv.Paused = state != libvirt.DomainShutoff, state == libvirt.DomainPaused || state == libvirt.DomainCrashed
	if why := libvirt.DomainPausedReason(reason); state == libvirt.DomainPaused && (why == libvirt.DomainPausedPostcopy || why == libvirt.DomainPausedPostcopyFailed) {
		return errMigrated
	}
	if inv.Running {
		return nil
	}
	switch libvirt.DomainShutoffReason(reason) {
	case libvirt.DomainShutoffMigrated:
		return errMigrated
	case libvirt.DomainShutoffShutdown:
		inv.Ending, inv.ShutDown = endedHere, true
	case libvirt.DomainShutoffDestroyed, libvirt.DomainShutoffSaved:
		inv.Ending = endedHere
	case libvirt.DomainShutoffCrashed, libvirt.DomainShutoffFromSnapshot:
		inv.Ending = endAssumed
	case libvirt.DomainShutoffFailed:
		inv.Ending = endFailed
	}
	return nil
}

// volumePath returns the path of a volume in a storage pool, which must be active.
func (v *libvirtVM) volumePath(ctx context.Context, source element) (path string, err error) {
	err = v.conn.Do(ctx, func(l *libvirt.Libvirt) error {
		pool, err := l.StoragePoolLookupByName(source.attr("pool"))
		if err != nil {
			return err
		}
		volume, err := l.StorageVolLookupByName(pool, source.attr("volume"))
		if err == nil {
			path, err = l.StorageVolGetPath(volume)
		}
		return err
	})
	return path, err
}

func (v *libvirtVM) monitor(ctx context.Context, command string, args qmp.Args, result any) error {
	return v.passThrough(ctx, qmp.Command{Name: command, Args: args}, result, func(l *libvirt.Libvirt, request string) (string, error) {
		return l.QEMUDomainMonitorCommand(v.domain, request, 0)
	})
}

func (v *libvirtVM) agent(ctx context.Context, command string, result any) error {
	return v.passThrough(ctx, qmp.Command{Name: command}, result, func(l *libvirt.Libvirt, request string) (string, error) {
		reply, err := l.QEMUDomainAgentCommand(v.domain, request, int32(agentTimeout.Seconds()), 0)
		return strings.Join(reply, ""), err
	})
}

// passThrough has libvirt send a command, and decodes the reply.
func (v *libvirtVM) passThrough(ctx context.Context, command qmp.Command, result any, send func(*libvirt.Libvirt, string) (string, error)) error {
	request, err := json.Marshal(command)
	if err != nil {
		return err
	}
	err = v.conn.Do(ctx, func(l *libvirt.Libvirt) error {
		text, err := send(l, string(request))
		if err != nil {
			return err
		}
		var reply qmp.Reply
		if err := json.Unmarshal([]byte(text), &reply); err != nil {
			return err
		}
		return reply.Decode(result)
	})
	if err != nil {
		return fmt.Errorf("%s: %w", command.Name, err)
	}
	return nil
}

func (v *libvirtVM) setPaused(ctx context.Context, paused bool) error {
	return v.conn.Do(ctx, func(l *libvirt.Libvirt) error {
		if paused {
			return l.DomainSuspend(v.domain)
		}
		return l.DomainResume(v.domain)
	})
}
