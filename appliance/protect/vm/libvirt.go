package vm

import (
	"cmp"
	"context"
	"encoding/hex"
	"encoding/json"
	"encoding/xml"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"

	"github.com/digitalocean/go-libvirt"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/machine/virt"
	"github.com/weirstor/weir/appliance/machine/virt/qmp"
	"github.com/weirstor/weir/target/backoff"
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
	defer conn.Close()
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
		conn.Close()
		return nil, err
	}
	return v, nil
}

func (v *libvirtVM) close() { v.conn.Close() }

func (v *libvirtVM) running(ctx context.Context) (bool, error) {
	var state int32
	err := v.conn.Do(ctx, func(l *libvirt.Libvirt) (err error) {
		state, _, err = l.DomainGetState(v.domain, 0)
		return err
	})
	return libvirt.DomainState(state) != libvirt.DomainShutoff, err
}

// domainXML is the part of a domain's XML that locates its disks.
type domainXML struct {
	NVRAM struct {
		Path   string `xml:",chardata"`
		Format string `xml:"format,attr"`
		Source struct {
			File string `xml:"file,attr"`
		} `xml:"source"`
	} `xml:"os>nvram"`
	Disks []diskXML `xml:"devices>disk"`
}

type diskXML struct {
	Type   string `xml:"type,attr"`
	Device string `xml:"device,attr"`
	Driver struct {
		Format string `xml:"type,attr"`
	} `xml:"driver"`
	Source struct {
		File   string `xml:"file,attr"`
		Dev    string `xml:"dev,attr"`
		Pool   string `xml:"pool,attr"`
		Volume string `xml:"volume,attr"`
	} `xml:"source"`
	Target struct {
		Dev string `xml:"dev,attr"`
	} `xml:"target"`
	Alias struct {
		Name string `xml:"name,attr"`
	} `xml:"alias"`
	BlockIO struct {
		Logical int `xml:"logical_block_size,attr"`
	} `xml:"blockio"`
	Shareable *struct{} `xml:"shareable"`
}

// untracked returns why QEMU's bitmaps would miss writes to the disk, or "".
func (d diskXML) untracked() string {
	switch {
	case d.Device == "lun":
		return "the guest's SCSI commands are passed through"
	case d.Type == "vhostuser" || d.Type == "vhostvdpa":
		return "its I/O bypasses QEMU"
	case d.Shareable != nil:
		return "other VMs may write to it"
	}
	return ""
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
		if live, err = l.DomainGetXMLDesc(v.domain, 0); err != nil {
			return err
		}
		// This form has the processor as it is configured, rather than as it was resolved for this host.
		inv.XML, err = l.DomainGetXMLDesc(v.domain, libvirt.DomainXMLMigratable)
		return err
	})
	if errors.Is(err, errGone) {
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
	}
	for _, x := range domain.Disks {
		if x.Device == "cdrom" || x.Device == "floppy" {
			continue
		}
		if why := x.untracked(); why != "" {
			inv.Warnings = append(inv.Warnings, fmt.Sprintf("disk %s is not protected, because %s", x.Target.Dev, why))
			continue
		}
		d := disk{SourceDisk: api.SourceDisk{Name: x.Target.Dev, BlockSize: cmp.Or(x.BlockIO.Logical, 512)}, Format: cmp.Or(x.Driver.Format, "raw")}
		if d.Image, err = v.path(ctx, x); err != nil {
			return inv, fmt.Errorf("locating disk %s: %w", d.Name, err)
		}
		if inv.Running {
			i := slices.IndexFunc(devices, func(b blockDevice) bool { return b.Node != nil && b.id() == x.Alias.Name })
			if i < 0 {
				return inv, fmt.Errorf("libvirt lists disk %s, but QEMU does not", d.Name)
			}
			devices[i].Node.fill(&d)
		}
		inv.Disks = append(inv.Disks, d)
	}
	if path := cmp.Or(domain.NVRAM.Source.File, strings.TrimSpace(domain.NVRAM.Path)); path != "" && !inv.Running {
		inv.NVRAM = &disk{Image: path, Format: cmp.Or(domain.NVRAM.Format, "raw")}
	} else {
		inv.NVRAM = nvramOf(devices)
	}
	return inv, nil
}

// setState records a domain's state. A migrated domain stays defined, and its images may be shared with its new host,
// whose writes neither the locks nor the stamps of this host reveal.
func (inv *inventory) setState(state libvirt.DomainState, reason int32) error {
	inv.Running, inv.Paused = state != libvirt.DomainShutoff, state == libvirt.DomainPaused || state == libvirt.DomainCrashed
	inv.ShutDown = !inv.Running && libvirt.DomainShutoffReason(reason) == libvirt.DomainShutoffShutdown
	if !inv.Running && libvirt.DomainShutoffReason(reason) == libvirt.DomainShutoffMigrated {
		return errGone
	}
	return nil
}

// path returns the disk's file or block device, or "" for a network disk.
func (v *libvirtVM) path(ctx context.Context, d diskXML) (path string, err error) {
	if d.Type != "volume" {
		return cmp.Or(d.Source.File, d.Source.Dev), nil
	}
	err = v.conn.Do(ctx, func(l *libvirt.Libvirt) error {
		pool, err := l.StoragePoolLookupByName(d.Source.Pool)
		if err != nil {
			return err
		}
		volume, err := l.StorageVolLookupByName(pool, d.Source.Volume)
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

// backupXML is specified in libvirt's formatbackup.rst.
type backupXML struct {
	XMLName xml.Name `xml:"domainbackup"`
	Mode    string   `xml:"mode,attr"`
	Server  struct {
		Transport string `xml:"transport,attr"`
		Socket    string `xml:"socket,attr"`
	} `xml:"server"`
	Disks []backupDiskXML `xml:"disks>disk"`
}

type backupDiskXML struct {
	Name   string `xml:"name,attr"`
	Backup string `xml:"backup,attr"`
	Type   string `xml:"type,attr"`
	Driver struct {
		Format string `xml:"type,attr"`
	} `xml:"driver"`
	Scratch struct {
		File string `xml:"file,attr"`
	} `xml:"scratch"`
}

func (v *libvirtVM) beginBackup(ctx context.Context, socket string, disks []disk, scratch []string) error {
	backup := backupXML{Mode: "pull"}
	backup.Server.Transport, backup.Server.Socket = "unix", socket
	for i, d := range disks {
		x := backupDiskXML{Name: d.Name, Backup: "yes", Type: "file"}
		x.Driver.Format, x.Scratch.File = "qcow2", scratch[i]
		backup.Disks = append(backup.Disks, x)
	}
	text, err := xml.Marshal(backup)
	if err != nil {
		return err
	}
	return v.conn.Do(ctx, func(l *libvirt.Libvirt) error {
		return l.DomainBackupBegin(v.domain, string(text), nil, libvirt.DomainBackupBeginReuseExternal)
	})
}

// ownsBackup reports whether the domain has a backup job that this protection has begun.
func (v *libvirtVM) ownsBackup(l *libvirt.Libvirt) (bool, error) {
	text, err := l.DomainBackupGetXMLDesc(v.domain, 0)
	if virt.HasCode(err, libvirt.ErrNoDomainBackup, libvirt.ErrOperationInvalid) { // the second: the VM has stopped
		return false, nil
	} else if err != nil {
		return false, err
	}
	var backup backupXML
	err = xml.Unmarshal([]byte(text), &backup)
	return strings.HasPrefix(filepath.Base(backup.Server.Socket), v.config.prefix()), err
}

func (v *libvirtVM) endBackup(ctx context.Context) error {
	return v.conn.Do(ctx, func(l *libvirt.Libvirt) error {
		for aborted := false; ; aborted = true {
			ours, err := v.ownsBackup(l)
			if !ours || err != nil {
				return err
			}
			if !aborted {
				err = l.DomainAbortJob(v.domain)
			} else {
				err = backoff.Sleep(ctx, pollInterval)
			}
			if err != nil {
				return err
			}
		}
	})
}

func (v *libvirtVM) setPaused(ctx context.Context, paused bool) error {
	return v.conn.Do(ctx, func(l *libvirt.Libvirt) error {
		if paused {
			return l.DomainSuspend(v.domain)
		}
		return l.DomainResume(v.domain)
	})
}
