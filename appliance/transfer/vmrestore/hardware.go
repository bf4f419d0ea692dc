package vmrestore

import (
	"context"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/digitalocean/go-libvirt"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/machine/hostconfig"
	"github.com/weirstor/weir/appliance/machine/machinedef"
	"github.com/weirstor/weir/appliance/machine/virt"
	"github.com/weirstor/weir/appliance/protect/vm"
)

// newDomain gives the job the definition for a domain that does not exist.
func (j *job) newDomain(l *libvirt.Libvirt) error {
	if _, err := l.DomainLookupByName(j.Domain); err == nil {
		return api.Advise(fmt.Errorf("%w: libvirt has another VM with the name %s", api.ErrConflict, j.Domain), "rename that VM, or choose another name with --as")
	}
	root, err := j.generate(l)
	if err != nil {
		return err
	}
	capabilities, err := l.ConnectGetDomainCapabilities(nil, libvirt.OptString{"x86_64"}, nil, nil, 0)
	if err != nil {
		return err
	}
	if !strings.Contains(capabilities, "<domain>kvm</domain>") {
		root.Set("type", "qemu")
		root.Find("cpu").Set("mode", "maximum")
	}
	root.Ensure("uuid").Children = []*virt.Node{{Text: j.target.UUID}}
	for i, x := range root.All("devices", "interface") {
		j.connect(l, x, j.point.Definition.NICs[i])
	}
	j.domain.root, j.target.Exclude, j.Notes = root, nil, append(j.Notes, j.point.Definition.Warnings...)
	return nil
}

// generate returns the hardware of the point, with a new image for each disk. Its interfaces still need connect.
func (j *job) generate(l *libvirt.Libvirt) (*virt.Node, error) {
	if j.point.Definition.CPUs == 0 {
		return nil, api.Advise(fmt.Errorf("%w: the recovery point does not describe the hardware of VM %s", api.ErrConflict, j.Domain),
			"choose another point, or write its disks to images with: weir snapshot export VOLUME@POINT FILE")
	}
	dir, err := j.directory(l)
	if err != nil {
		return nil, err
	}
	m := hostconfig.Machine{Name: j.Domain, Disks: map[string]hostconfig.Disk{}}
	var volumes []machinedef.Volume
	names := map[string]string{}
	for _, d := range j.point.Disks {
		v, extension := d.Volume, ".qcow2"
		if d.Name == vm.NVRAMDisk {
			extension = ".fd"
		}
		if d.Name != vm.NVRAMDisk || v.GetName() == j.point.Definition.UEFIVariables {
			volumes = append(volumes, machinedef.Volume{Name: v.GetName(), Size: v.GetSize(), BlockSize: int(v.GetBlockSize())})
		}
		names[v.GetName()], m.Disks[v.GetName()] = d.Name, hostconfig.Disk{Kind: hostconfig.File, Place: unusedPath(dir, j.Domain+"-"+d.Name, extension)}
	}
	m.Definition, _ = machinedef.Fit(j.point.Definition, volumes)
	m.Networks = slices.Repeat([]hostconfig.Network{{Libvirt: "default"}}, len(m.Definition.NICs))
	text, err := m.DomainXML()
	if err != nil {
		return nil, err
	}
	root, err := virt.ParseXML(text)
	for i, x := range root.All("devices", "disk") {
		x.Find("driver").Set("type", "qcow2")
		x.Find("target").Set("dev", names[m.Definition.Disks[i].Volume]) // rounds find a disk's volume by this name
	}
	return root, err
}

// connect connects an interface to the network that it had, if this host has one of that name.
func (j *job) connect(l *libvirt.Libvirt, x *virt.Node, nic api.MachineNIC) {
	source, unplugged := x.Find("source"), j.target.CopyOf != ""
	if _, err := l.NetworkLookupByName(nic.Network); err == nil {
		source.Set("network", nic.Network)
		if nic.PortGroup != "" {
			source.Set("portgroup", nic.PortGroup)
		}
	} else if isBridge(nic.Network) {
		x.Set("type", "bridge")
		source.Attrs = []virt.Attribute{{Name: "bridge", Value: nic.Network}}
	} else {
		x.Set("type", "user")
		x.Remove(source)
		unplugged = true
		j.note("interface %s is not connected, because this host has no network or bridge %q; connect it with virsh edit", nic.MAC, nic.Network)
	}
	if unplugged {
		x.Ensure("link").Set("state", "down")
	}
}

func isBridge(name string) bool {
	if _, err := net.InterfaceByName(name); err != nil {
		return false
	}
	_, err := os.Stat(filepath.Join("/sys/class/net", name, "bridge"))
	return err == nil
}

// directory returns the directory for new images.
func (j *job) directory(l *libvirt.Libvirt) (string, error) {
	if j.target.Directory != "" {
		return j.target.Directory, nil
	}
	model := j.domain
	if j.Missing && j.target.CopyOf != "" {
		model, _ = readDomain(l, j.target.CopyOf) // the original may be gone
	}
	for _, x := range slices.DeleteFunc(model.root.All("devices", "disk"), isRemovable) {
		if path := storageOf(l, x).Path; filepath.IsAbs(path) && !isDevice(path) {
			return filepath.Dir(path), nil
		}
	}
	if pool, err := l.StoragePoolLookupByName("default"); err == nil {
		text, _ := l.StoragePoolGetXMLDesc(pool, 0) // without a description, the pool is not used
		if x, _ := virt.ParseXML(text); slices.Contains([]string{"dir", "fs", "netfs"}, x.Attr("type")) {
			return x.Find("target", "path").Content(), nil
		}
	}
	return "", api.Advise(fmt.Errorf("%w: VM %s needs a new image, and libvirt has no default directory for images", api.ErrInvalid, j.Domain), "name one with --dir")
}

// unusedPath returns a path in dir at which no file exists.
func unusedPath(dir, name, extension string) string {
	stem := filepath.Join(dir, strings.ReplaceAll(name, "/", "_"))
	for n, path := 2, stem+extension; ; n, path = n+1, fmt.Sprintf("%s-%d%s", stem, n, extension) {
		if _, err := os.Lstat(path); err != nil {
			return path
		}
	}
}

// The element in a domain's metadata that lists its detached disks.
const (
	detachedNamespace = "https://github.com/weirstor/weir/restore"
	detachedList      = "weirrestore:detached"
	detachedImage     = "weirrestore:image"
)

// detach removes a disk that the point lacks. If it stayed, its newer LVM or RAID metadata could override that of the restored disks.
func (j *job) detach(ctx context.Context, x *virt.Node, s vm.Storage) {
	j.domain.root.Find("devices").Remove(x)
	j.Disks = append(j.Disks, api.RestoredDisk{Name: s.Name, Action: api.RestoreDetach, Image: s.Path, Format: s.Format})
	if !j.Running {
		list := j.domain.root.Ensure("metadata").Ensure(detachedList)
		list.Set("xmlns:weirrestore", detachedNamespace)
		stamp := virt.Attribute{Name: "stamp", Value: optionalStamp(ctx, s)}
		list.Add(&virt.Node{Name: detachedImage, Attrs: []virt.Attribute{stamp}, Children: []*virt.Node{{Text: x.String()}}})
	}
}

// optionalStamp returns the stamp of s, or "" if it has none.
func optionalStamp(ctx context.Context, s vm.Storage) (stamp string) {
	if chain, err := s.Chain(ctx); err == nil && s.Opaque == "" {
		stamp, _ = stampOf(ctx, chain)
	}
	return stamp
}

// takeDetached removes the disks of a name from the list of detached ones. It returns the latest that was not written since, or nil.
func (j *job) takeDetached(ctx context.Context, l *libvirt.Libvirt, name string) (found *virt.Node) {
	list := j.domain.root.Find("metadata", detachedList)
	for _, entry := range list.All(detachedImage) {
		if x, _ := virt.ParseXML(entry.Content()); x.Find("target").Attr("dev") == name {
			list.Remove(entry)
			if stamp := optionalStamp(ctx, storageOf(l, x)); stamp != "" && stamp == entry.Attr("stamp") {
				found = x
			}
		}
	}
	if list != nil && list.Find(detachedImage) == nil {
		j.domain.root.Find("metadata").Remove(list)
	}
	return found
}

// attach adds a disk that the domain lacks.
func (j *job) attach(ctx context.Context, l *libvirt.Libvirt, d Disk) error {
	named := func(x *virt.Node) bool { return x.Find("target").Attr("dev") == d.Name }
	devices := j.domain.root.Find("devices")
	if slices.ContainsFunc(devices.All("disk"), named) {
		return api.Advise(j.refuse(vm.Storage{Name: d.Name}, fmt.Errorf("a removable drive now has the name %s", d.Name)), "remove or rename that drive, and try again")
	}
	x := j.takeDetached(ctx, l, d.Name)
	if x == nil {
		root, err := j.generate(l)
		if err != nil {
			return err
		}
		disks := root.All("devices", "disk")
		i := slices.IndexFunc(disks, named)
		if i < 0 {
			return j.refuse(vm.Storage{Name: d.Name}, fmt.Errorf("a machine has at most %d disks", machinedef.DisksMax))
		}
		x = disks[i]
	}
	for _, name := range []string{"address", "boot"} { // another device may have taken its place
		own := x.Find(name)
		taken := func(other *virt.Node) bool {
			return other.Find(name) != nil && slices.Equal(other.Find(name).Attrs, own.Attrs)
		}
		if own != nil && (slices.ContainsFunc(devices.Children, taken) || j.domain.root.Find("os", name) != nil) {
			x.Remove(own)
		}
	}
	devices.Add(x)
	return j.add(ctx, &disk{Disk: d, element: x, storage: storageOf(l, x), action: api.RestoreAttach})
}
