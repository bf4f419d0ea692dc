package vmrestore

import (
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
	"github.com/weirstor/weir/target/shell"
)

// newDomain gives the job the definition for a domain that does not exist.
func (j *job) newDomain(l *libvirt.Libvirt) error {
	if _, err := l.DomainLookupByName(j.Domain); err == nil {
		return api.Advise(fmt.Errorf("%w: libvirt has another VM with the name %s", api.ErrConflict, j.Domain), "rename that VM, or choose another name with --as")
	}

	root := j.storedDomain(l)
	if root == nil {
		var err error
		if root, err = j.generate(l); err != nil {
			return err
		}
		for i, x := range root.All("devices", "interface") {
			j.connect(l, x, j.point.Definition.NICs[i])
		}
		j.target.Exclude, j.Notes = nil, append(j.Notes, j.point.Definition.Warnings...)
	}

	capabilities, err := l.ConnectGetDomainCapabilities(nil, libvirt.OptString{"x86_64"}, nil, nil, 0)
	if err != nil {
		return err
	}
	if root.Attr("type") == "kvm" && !strings.Contains(capabilities, "<domain>kvm</domain>") {
		useEmulation(root)
	}

	root.Ensure("name").SetContent(j.Domain)
	root.Ensure("uuid").SetContent(j.target.UUID)
	j.domain.root = root

	if j.target.CopyOf != "" {
		mark := root.Ensure("metadata").Ensure("weircopy:copy")
		mark.Set("xmlns:weircopy", vm.CopyNamespace)
		mark.SetContent(j.target.UUID)
		j.note("VM %s is not protected unless you name it in weir protect vm", j.Domain)
	}

	if j.target.Autostart {
		j.note("the VM gets its autostart flag back")
	}
	return nil
}

// useEmulation changes a domain for a host without KVM.
func useEmulation(root *virt.Node) {
	root.Set("type", "qemu")
	if cpu := root.Find("cpu"); strings.HasPrefix(cpu.Attr("mode"), "host-") {
		cpu.Set("mode", "maximum")
	}
	root.Ensure("features").Remove(root.Find("features", "hyperv"))
}

// generate returns the hardware of the point, with a new image for each disk. Its interfaces still
// need connect.
func (j *job) generate(l *libvirt.Libvirt) (*virt.Node, error) {
	if j.point.Definition.CPUs == 0 {
		return nil, api.WithAdvice(fmt.Errorf("%w: the recovery point does not describe the hardware of VM %s", api.ErrConflict, j.Domain),
			api.Step("choose another point, or write its disks to images with", "weir snapshot export VOLUME@POINT FILE"))
	}

	dir, err := j.directory(l)
	if err != nil {
		return nil, err
	}

	m := hostconfig.Machine{Name: j.Domain, RawFirmware: true, Disks: map[string]hostconfig.Disk{}}
	var volumes []machinedef.Volume
	names := map[string]string{}
	for _, d := range j.point.Disks {
		v, extension := d.Volume, ".qcow2"
		if d.Name == vm.NVRAMDisk {
			extension = ".fd"
		}

		if d.Name != vm.NVRAMDisk || v.GetName() == j.point.Definition.UEFIVariables {
			volumes = append(volumes, machinedef.Volume{
				Name:      v.GetName(),
				Size:      v.GetSize(),
				BlockSize: int(v.GetBlockSize()),
			})
		}

		names[v.GetName()], m.Disks[v.GetName()] = d.Name, hostconfig.Disk{Kind: hostconfig.File, Place: unusedPath(dir, j.Domain+"-"+d.Name, extension)}
	}

	if code := j.point.volume(j.point.Definition.UEFICode.Volume); code != nil { // with it, variables of any size are usable
		volumes = append(volumes, machinedef.Volume{Name: code.GetName(), Size: code.GetSize()})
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
		j.note("interface %s is not connected, because this host has no network or bridge %q; %s", nic.MAC, nic.Network,
			api.Step("connect it with", "virsh edit "+shell.Word(j.Domain)))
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
