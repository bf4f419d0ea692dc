package vm

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"html"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/digitalocean/go-libvirt"

	"github.com/weirstor/weir/appliance/machine/diskid"
	"github.com/weirstor/weir/appliance/machine/virt"
	"github.com/weirstor/weir/appliance/machine/virt/qmp"
	"github.com/weirstor/weir/target/nbd/client"
)

// DiskServer is a paused, transient domain that serves one disk of a VM over NBD. libvirt opens the
// disk as it would for the VM, with its secrets, user and labels, and ends the domain if this
// process dies. The VM may be unable to start in the meantime.
type DiskServer struct {
	Place client.Place

	vm libvirtVM
}

// Access is the purpose of a DiskServer.
type Access string

// The kinds of access.
const (
	Reading   Access = "read"
	Writing   Access = "write"
	forRounds Access = "round" // read-only

	// forOneRound is like forRounds for a server that the Source ends itself. A search for the
	// servers of forRounds finds it too.
	forOneRound = forRounds + "-own"
)

const diskServerPrefix = "weir-disk-"

// IsDiskServer reports whether the name of a domain is that of a DiskServer.
func IsDiskServer(name string) bool { return strings.HasPrefix(name, diskServerPrefix) }

// serverName returns the start of the names of a disk's servers.
func serverName(uuid, source string, access Access) string {
	return fmt.Sprintf("%s%s-%s-%s-", diskServerPrefix, uuid, diskid.Derive(source), access)
}

// diskServerDomain boots only from an empty drive, in case somebody resumes it. Its description is
// the path of its socket. share-rw lets the NBD server write beside the guest's device.
const diskServerDomain = `<domain type='qemu' xmlns:q='http://libvirt.org/schemas/domain/qemu/1.0'>
<description>%s</description><memory unit='MiB'>16</memory><os><type>hvm</type></os>
<devices><controller type='usb' model='none'/><memballoon model='none'/>
<disk type='file' device='cdrom'><target dev='sda' bus='sata'/><boot order='1'/></disk></devices>
<q:commandline><q:arg value='-global'/><q:arg value='virtio-blk-device.share-rw=on'/></q:commandline></domain>`

func serverPlace(socket string) client.Place {
	return client.Place{Network: "unix", Address: socket, Export: "disk"}
}

// ServeDisk starts a server for a disk of the VM c, which is shut off or not defined. Unless size
// is 0, it first resizes the disk. ctx limits only the start.
func ServeDisk(ctx context.Context, c Config, s Storage, access Access, size int64) (*DiskServer, error) {
	conn, err := virt.Connect(ctx, c.Libvirt)
	if err != nil {
		return nil, err
	}

	socket := filepath.Join(cmp.Or(c.Scratch, DefaultScratch), fmt.Sprintf("%s%016x%s", diskServerPrefix, rand.Uint64(), socketSuffix))
	server := &DiskServer{Place: serverPlace(socket), vm: libvirtVM{config: c, conn: conn}}

	// libvirt would complete an abandoned start, and QEMU would lock the disk for a moment after
	// this function has returned.
	err = conn.Do(context.WithoutCancel(ctx), func(l *libvirt.Libvirt) error {
		domain, err := virt.ParseXML(fmt.Sprintf(diskServerDomain, html.EscapeString(socket)))
		if err != nil {
			return err
		}
		disk, err := s.serverElement(access)
		if err != nil {
			return err
		}
		if err := inheritSecurity(l, c.UUID, domain); err != nil {
			return err
		}
		domain.Find("devices").Add(disk)
		server.vm.domain, err = startServer(l, domain, serverName(c.UUID, s.Source, access))
		return err
	})
	if err != nil {
		conn.Disconnect()
	} else if err = server.export(ctx, access, size); err != nil {
		server.Close()
	}

	if err != nil {
		return nil, fmt.Errorf("libvirt cannot open %s: %w", s.Place(), err)
	}
	return server, nil
}

// startServer starts a domain under the first free name with a prefix. Names are reused, because
// libvirt keeps a log file for each.
func startServer(l *libvirt.Libvirt, domain *virt.Node, prefix string) (started libvirt.Domain, err error) {
	const namesMax = 16
	for n := range namesMax {
		domain.Ensure("name").SetContent(fmt.Sprint(prefix, n))
		started, err = l.DomainCreateXML(domain.String(), libvirt.DomainStartPaused|libvirt.DomainStartAutodestroy)
		if !virt.HasCode(err, libvirt.ErrOperationFailed, libvirt.ErrDomExist) {
			break
		}
	}
	return started, err
}

// inheritSecurity gives a server's domain the user, the labels and the emulator of a VM, if that is
// defined.
func inheritSecurity(l *libvirt.Libvirt, uuid string, server *virt.Node) error {
	id, err := virt.ParseUUID(uuid)
	if err != nil {
		return err
	}

	text, err := l.DomainGetXMLDesc(libvirt.Domain{UUID: id}, libvirt.DomainXMLInactive)
	if virt.HasCode(err, libvirt.ErrNoDomain) {
		return nil
	} else if err != nil {
		return err
	}

	own, err := virt.ParseXML(text)
	server.Children = append(server.Children, own.All("seclabel")...)
	for _, emulator := range own.All("devices", "emulator") {
		server.Find("devices").Add(emulator)
		server.Find("os", "type").Set("arch", own.Find("os", "type").Attr("arch"))
	}

	return err
}

// serverElement returns the storage as the disk of a server. It leaves out the settings of the
// guest's device, such as limits.
func (s Storage) serverElement(access Access) (*virt.Node, error) {
	own, err := virt.ParseXML(s.XML)
	if err != nil {
		return nil, err
	}

	x := &virt.Node{Name: "disk", Children: slices.Concat(own.All("source"), own.All("backingStore"), own.All("auth"), own.All("encryption"))}
	x.Set("type", cmp.Or(own.Attr("type"), "file"))
	if x.Find("source") == nil { // the short form of <nvram>
		x.Ensure("source").Set("file", s.Path)
	}

	x.Find("source").Unset("startupPolicy")
	x.Ensure("target").Set("dev", "vda")
	driver := x.Ensure("driver")
	driver.Set("type", s.Format)

	// The page cache would hide the writes of other hosts. The mode "unsafe" is not inherited,
	// because it ignores flushes.
	if cache := own.Find("driver").Attr("cache"); IsDevice(s.Path) || x.Attr("type") == "network" || cache == "none" || cache == "directsync" {
		driver.Set("cache", "none")
	}

	if access != Writing {
		x.Ensure("readonly")
	} else if own.Find("driver").Attr("discard") == "unmap" {
		driver.Set("discard", "unmap")
	}

	return x, nil
}

func (s *DiskServer) export(ctx context.Context, access Access, size int64) error {
	var devices []blockDevice
	if err := s.vm.monitor(ctx, "query-block", nil, &devices); err != nil {
		return err
	}

	i := slices.IndexFunc(devices, func(d blockDevice) bool { return d.Node != nil })
	if i < 0 {
		return errors.New("QEMU does not list the disk")
	}

	node := devices[i].Node
	if size != 0 && size != node.Image.Size { // it must not be cut short
		if err := s.vm.monitor(context.WithoutCancel(ctx), "block_resize", qmp.Args{"node-name": node.Name, "size": size}, nil); err != nil {
			return err
		}
	}

	listen := qmp.Args{"addr": qmp.Args{"type": "unix", "data": qmp.Args{"path": s.Place.Address}}}
	if access == Writing { // the socket may exist for days
		listen["max-connections"] = 1
	}
	if err := s.vm.monitor(ctx, "nbd-server-start", listen, nil); err != nil {
		return err
	}

	name := s.Place.Export
	return s.vm.monitor(ctx, "block-export-add", qmp.Args{
		"type":      "nbd",
		"id":        name,
		"name":      name,
		"node-name": node.Name,
		"writable":  access == Writing,
	}, nil)
}

// Close returns when QEMU has closed the disk. If libvirt is unreachable, the domain may remain
// until EndDiskServers.
func (s *DiskServer) Close() {
	// The server's own connection may have been lost.
	_ = virt.Call(context.Background(), s.vm.config.Libvirt, func(l *libvirt.Libvirt) error { return l.DomainDestroy(s.vm.domain) })
	s.vm.close()
	_ = os.Remove(s.Place.Address) // QEMU removes it, unless it was killed
}

func diskServers(l *libvirt.Libvirt, prefix string) ([]libvirt.Domain, error) {
	domains, _, err := l.ConnectListAllDomains(1, libvirt.ConnectListDomainsTransient)
	return slices.DeleteFunc(domains, func(d libvirt.Domain) bool { return !strings.HasPrefix(d.Name, prefix) }), err
}

// EndDiskServers ends the servers of a VM, except for those in keep. A server outlives its process
// if libvirt was restarted.
func EndDiskServers(l *libvirt.Libvirt, uuid string, keep ...*DiskServer) error {
	domains, err := diskServers(l, diskServerPrefix+uuid)
	for _, d := range domains {
		if slices.ContainsFunc(keep, func(s *DiskServer) bool { return s.vm.domain.UUID == d.UUID }) {
			continue
		}
		if err := l.DomainDestroy(d); err != nil && !virt.HasCode(err, libvirt.ErrNoDomain, libvirt.ErrOperationInvalid) {
			return fmt.Errorf("ending the domain %s: %w", d.Name, err)
		}
	}
	return err
}
