package vm

import (
	"cmp"
	"context"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/digitalocean/go-libvirt"

	"github.com/weirstor/weir/appliance/machine/hostconfig"
	"github.com/weirstor/weir/appliance/machine/platform"
	"github.com/weirstor/weir/appliance/machine/storeddomain"
	"github.com/weirstor/weir/appliance/machine/virt"
	"github.com/weirstor/weir/appliance/machine/virt/qmp"
)

// Domain is a VM that libvirt knows.
type Domain struct {
	Name string
	UUID string // for Config.UUID

	Planned bool // the run of a recovery plan has defined it
	Copy    bool // a restore has created it beside its original
}

// CopyNamespace is that of the element in a domain's metadata that marks a copy. Its text is the
// copy's UUID, so that the mark does not apply to a clone of it.
const CopyNamespace = "https://github.com/weirstor/weir/copy"

// Domains lists the VMs of a libvirt daemon by name, whether they run or not.
func Domains(ctx context.Context, uri string) (list []Domain, err error) {
	err = virt.Call(ctx, uri, func(l *libvirt.Libvirt) error {
		domains, _, err := l.ConnectListAllDomains(1, 0)
		for _, d := range domains {
			if !IsDiskServer(d.Name) {
				_, unmarked := l.DomainGetMetadata(d, int32(libvirt.DomainMetadataElement), libvirt.OptString{hostconfig.MetadataNamespace}, libvirt.DomainAffectCurrent)
				mark, _ := l.DomainGetMetadata(d, int32(libvirt.DomainMetadataElement), libvirt.OptString{CopyNamespace}, libvirt.DomainAffectCurrent)
				uuid := hex.EncodeToString(d.UUID[:])
				list = append(list, Domain{
					Name:    d.Name,
					UUID:    uuid,
					Planned: unmarked == nil,
					Copy:    strings.Contains(mark, uuid),
				})
			}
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
	id, err := virt.ParseUUID(c.UUID)
	if err != nil {
		return nil, err
	}

	conn, err := virt.Connect(ctx, c.Libvirt)
	if err != nil {
		return nil, err
	}

	v := &libvirtVM{config: c, conn: conn}
	err = conn.Do(ctx, func(l *libvirt.Libvirt) (err error) {
		v.domain, err = l.DomainLookupByUUID(id)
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
	var domain *virt.Node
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

		if domain, err = v.liveDefinition(l); err != nil {
			return err
		}

		platform.Resolve(l, domain)
		if inv.parts, err = v.locateParts(l, domain); err != nil {
			return err
		}
		if inv.domain, err = storeddomain.Read(l, v.domain); err != nil {
			return err
		}

		// This form has the processor as it is configured, rather than as it was resolved for this
		// host.
		inv.XML, err = l.DomainGetXMLDesc(v.domain, libvirt.DomainXMLMigratable)
		return err
	})
	if errors.Is(err, errMigrated) || errors.Is(err, errBusy) {
		return inv, err
	} else if err != nil {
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

	for _, x := range domain.All("devices", "disk") {
		d := diskOf(x)
		if x.Attr("device") == "cdrom" || x.Attr("device") == "floppy" || slices.Contains(v.config.Exclude, d.Name) {
			continue
		}

		if why := unprotectable(x); why != "" {
			inv.skip(d, why)
			continue
		}

		if inv.Running {
			i := slices.IndexFunc(devices, func(b blockDevice) bool { return b.Node != nil && b.belongsTo(x.Find("alias").Attr("name")) })
			if i < 0 {
				return inv, fmt.Errorf("libvirt lists disk %s, but QEMU does not", d.Name)
			}
			devices[i].fill(&d)
		} else if x.Attr("type") == "volume" {
			if d.Image, err = v.volumePath(ctx, x.Find("source")); err != nil {
				d.Opaque = err.Error()
			}
		}

		inv.Disks = append(inv.Disks, d)
	}

	nvram := domain.Find("os", "nvram")
	if path := cmp.Or(sourcePath(nvram), strings.TrimSpace(nvram.Content())); !inv.Running && nvram != nil && (path != "" || len(nvram.Elements()) > 0) {
		inv.NVRAM = &disk{
			Image:   path,
			Format:  cmp.Or(nvram.Attr("format"), "raw"),
			Opaque:  opaque(nvram),
			Element: nvram,
		}
	} else {
		inv.NVRAM = nvramOf(devices)
	}

	return inv, nil
}

func (v *libvirtVM) liveDefinition(l *libvirt.Libvirt) (*virt.Node, error) {
	text, err := l.DomainGetXMLDesc(v.domain, 0)
	if err != nil {
		return nil, err
	}
	return virt.ParseXML(text)
}

// checkSameDisks returns errChanged unless the VM still has the disks of before. A monitor command
// waits for a hot-plug to end, but reading the definition does not, so a definition that was read
// first may lack a disk that QEMU has already listed.
func (v *libvirtVM) checkSameDisks(ctx context.Context, before *virt.Node) error {
	var now *virt.Node
	err := v.conn.Do(ctx, func(l *libvirt.Libvirt) (err error) {
		now, err = v.liveDefinition(l)
		return err
	})
	if err != nil {
		return fmt.Errorf("reading the VM's definition from libvirt: %w", err)
	}

	sameName := func(a, b *virt.Node) bool { return diskOf(a).Name == diskOf(b).Name }
	if !slices.EqualFunc(before.All("devices", "disk"), now.All("devices", "disk"), sameName) {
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
func (v *libvirtVM) volumePath(ctx context.Context, source *virt.Node) (path string, err error) {
	err = v.conn.Do(ctx, func(l *libvirt.Libvirt) error {
		path, err = virt.VolumePath(l, source.Attr("pool"), source.Attr("volume"))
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
		reply, err := l.QEMUDomainAgentCommand(v.domain, request, int32(agentTimeoutOf(command).Seconds()), 0)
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
