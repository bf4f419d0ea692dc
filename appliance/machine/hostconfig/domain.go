package hostconfig

import (
	"encoding/xml"
	"net/netip"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/machine/machinedef"
)

// MetadataNamespace is the XML namespace of Weir's element in the metadata of a libvirt domain.
const MetadataNamespace = "https://github.com/weirstor/weir/run"

// AgentChannel is the name of the channel on which QEMU's guest agent listens.
const AgentChannel = "org.qemu.guest_agent.0"

// DomainXML validates the machine and returns it as a libvirt domain (libvirt.org/formatdomain.html). Every domain has a serial
// console, a channel for the guest agent, and a VGA display. The display does not listen on a port: virt-viewer --attach and
// screenshots reach it through libvirt.
func (m *Machine) DomainXML() (string, error) {
	if err := m.check(); err != nil {
		return "", err
	}
	def := m.Definition
	d := domainXML{Type: "kvm", Name: m.Name, UUID: def.UUID, Memory: memoryXML{"MiB", m.memoryMiB()}, CPUs: def.CPUs, OS: m.osXML()}
	d.CPU.Mode, d.Clock.Offset = "host-passthrough", "utc"
	if m.Emulated {
		d.Type, d.CPU.Mode = "qemu", "maximum"
	}
	if m.RunID != "" {
		d.Run = &runXML{MetadataNamespace, m.RunID}
	}
	if def.OS == api.GuestWindows { // a domain controller learns from a new generation ID that it was restored
		d.Clock.Offset, d.GenerationID = "localtime", &struct{}{}
	}
	if def.Firmware == api.FirmwareUEFISecure {
		d.Features.SMM = &stateXML{"on"}
	}
	m.addDisks(&d.Devices)
	for i, nic := range def.NICs {
		d.Devices.Interfaces = append(d.Devices.Interfaces, newInterfaceXML(nic, m.Networks[i]))
	}
	d.Devices.Console.Type, d.Devices.Video.Type = "pty", "vga"
	d.Devices.Channel.Type, d.Devices.Channel.Target.Type, d.Devices.Channel.Target.Name = "unix", "virtio", AgentChannel
	d.Devices.Graphics.Type, d.Devices.Graphics.Listen.Type = "vnc", "none"
	b, err := xml.MarshalIndent(d, "", "  ")
	return string(b), err
}

func (m *Machine) osXML() (x osXML) {
	x.Type.Arch, x.Type.Machine, x.Type.Value = "x86_64", m.machineType(), "hvm"
	if m.Definition.Firmware == api.FirmwareBIOS {
		return x
	}
	secure := "no"
	if m.Definition.Firmware == api.FirmwareUEFISecure {
		secure = "yes"
	}
	x.Firmware, x.Select = "efi", &firmwareXML{[]featureXML{{secure, "enrolled-keys"}, {secure, "secure-boot"}}}
	if store, ok := m.variables(); ok {
		x.NVRAM = &nvramXML{}
		x.NVRAM.Type, x.NVRAM.Source = newSourceXML(store)
	}
	return x
}

// machineType returns QEMU's name for the chipset.
func (m *Machine) machineType() string {
	if machinedef.Chipset(m.Definition) == api.ChipsetQ35 {
		return "q35"
	}
	return "pc"
}

func (m *Machine) addDisks(devices *devicesXML) {
	prefixes := map[api.DiskBus]string{api.BusVirtio: "vd", api.BusSCSI: "sd", api.BusSATA: "sd", api.BusIDE: "hd"}
	used, boot := map[string]int{}, machinedef.BootOrder(m.Definition)
	for i, d := range m.Definition.Disks {
		prefix := prefixes[d.Bus]
		x := newDiskXML(d, m.Disks[d.Volume], prefix+driveLetters(used[prefix]))
		if m.OverlayDir != "" {
			x.Type, x.Source, x.Driver.Type = "file", sourceXML{File: m.overlayPath(i)}, "qcow2"
		}
		if m.Reconnect && x.Type == "network" {
			x.Source.Reconnect = &reconnectXML{reconnectSeconds}
		}
		if boot[i] > 0 {
			x.Boot = &bootXML{boot[i]}
		}
		// libvirt puts seven names on each SCSI controller, and would add a missing one with a model that few guests can drive.
		for d.Bus == api.BusSCSI && len(devices.Controllers) <= used[prefix]/7 {
			devices.Controllers = append(devices.Controllers, controllerXML{"scsi", len(devices.Controllers), "virtio-scsi"})
		}
		used[prefix]++
		devices.Disks = append(devices.Disks, x)
	}
}

func newInterfaceXML(nic machinedef.NIC, n Network) (x interfaceXML) {
	x.Model.Type = string(nic.Model)
	if nic.MAC != "" {
		x.MAC = &addressXML{Address: nic.MAC}
	}
	switch {
	case n.Bridge != "":
		x.Type, x.Source.Bridge = "bridge", n.Bridge
	case n.Libvirt != "":
		x.Type, x.Source.Network = "network", n.Libvirt
	default:
		local := newAddressXML(n.Tunnel.Local)
		x.Type, x.Source.addressXML, x.Source.Local = "udp", newAddressXML(n.Tunnel.Remote), &local
	}
	if n.Unplugged {
		x.Link = &stateXML{"down"}
	}
	return x
}

func newAddressXML(a netip.AddrPort) addressXML {
	return addressXML{a.Addr().Unmap().String(), a.Port()}
}

type domainXML struct {
	XMLName      xml.Name  `xml:"domain"`
	Type         string    `xml:"type,attr"`
	Name         string    `xml:"name"`
	UUID         string    `xml:"uuid,omitempty"`
	GenerationID *struct{} `xml:"genid"`
	Run          *runXML   `xml:"metadata>weir:run"`
	Memory       memoryXML `xml:"memory"`
	CPUs         int       `xml:"vcpu"`
	OS           osXML     `xml:"os"`
	Features     struct {
		ACPI struct{}  `xml:"acpi"`
		APIC struct{}  `xml:"apic"`
		SMM  *stateXML `xml:"smm"`
	} `xml:"features"`
	CPU struct {
		Mode string `xml:"mode,attr"`
	} `xml:"cpu"`
	Clock struct {
		Offset string `xml:"offset,attr"`
	} `xml:"clock"`
	Devices devicesXML `xml:"devices"`
}

type runXML struct {
	Namespace string `xml:"xmlns:weir,attr"`
	ID        string `xml:"id,attr"`
}

type memoryXML struct {
	Unit  string `xml:"unit,attr"`
	Value int64  `xml:",chardata"`
}

type osXML struct {
	Firmware string `xml:"firmware,attr,omitempty"`
	Type     struct {
		Arch    string `xml:"arch,attr"`
		Machine string `xml:"machine,attr"`
		Value   string `xml:",chardata"`
	} `xml:"type"`
	Select *firmwareXML `xml:"firmware"`
	NVRAM  *nvramXML    `xml:"nvram"`
}

type firmwareXML struct {
	Features []featureXML `xml:"feature"`
}

type featureXML struct {
	Enabled string `xml:"enabled,attr"`
	Name    string `xml:"name,attr"`
}

type nvramXML struct {
	Type   string    `xml:"type,attr"`
	Source sourceXML `xml:"source"`
}

type devicesXML struct {
	Disks       []diskXML       `xml:"disk"`
	Controllers []controllerXML `xml:"controller"`
	Interfaces  []interfaceXML  `xml:"interface"`
	Console     typeXML         `xml:"console"`
	Channel     struct {
		Type   string `xml:"type,attr"`
		Target struct {
			Type string `xml:"type,attr"`
			Name string `xml:"name,attr"`
		} `xml:"target"`
	} `xml:"channel"`
	Graphics struct {
		Type   string  `xml:"type,attr"`
		Listen typeXML `xml:"listen"`
	} `xml:"graphics"`
	Video typeXML `xml:"video>model"`
}

type controllerXML struct {
	Type  string `xml:"type,attr"`
	Index int    `xml:"index,attr"`
	Model string `xml:"model,attr"`
}

type interfaceXML struct {
	Type   string      `xml:"type,attr"`
	MAC    *addressXML `xml:"mac"`
	Source struct {
		Bridge  string `xml:"bridge,attr,omitempty"`
		Network string `xml:"network,attr,omitempty"`
		addressXML
		Local *addressXML `xml:"local"`
	} `xml:"source"`
	Model typeXML   `xml:"model"`
	Link  *stateXML `xml:"link"`
}

type addressXML struct {
	Address string `xml:"address,attr,omitempty"`
	Port    uint16 `xml:"port,attr,omitempty"`
}

type typeXML struct {
	Type string `xml:"type,attr"`
}

type stateXML struct {
	State string `xml:"state,attr"`
}
