package hostconfig

import (
	"fmt"
	"html"
	"slices"
	"strings"

	"libvirt.org/go/libvirtxml"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/machine/machinedef"
)

// MetadataNamespace is the XML namespace of Weir's element in the metadata of a libvirt domain.
const MetadataNamespace = "https://github.com/weirstor/weir/run"

// AgentChannel is the name of the channel on which QEMU's guest agent listens.
const AgentChannel = "org.qemu.guest_agent.0"

// DomainXML validates the machine and returns it as a libvirt domain
// (libvirt.org/formatdomain.html). Every domain has a serial console, a channel for the guest
// agent, and a VGA display. The display does not listen on a port: virt-viewer --attach and
// screenshots reach it through libvirt.
func (m *Machine) DomainXML() (string, error) {
	if err := m.check(); err != nil {
		return "", err
	}

	def := m.Definition
	sockets, cores, threads := machinedef.Topology(def)
	d := libvirtxml.Domain{
		Type:     "kvm",
		Name:     m.Name,
		UUID:     def.UUID,
		Memory:   &libvirtxml.DomainMemory{Unit: "MiB", Value: uint(m.memoryMiB())},
		VCPU:     &libvirtxml.DomainVCPU{Value: uint(def.CPUs)},
		OS:       m.osXML(),
		Features: &libvirtxml.DomainFeatureList{ACPI: &libvirtxml.DomainFeature{}, APIC: &libvirtxml.DomainFeatureAPIC{}},
		CPU: &libvirtxml.DomainCPU{
			Mode: "host-passthrough",
			Topology: &libvirtxml.DomainCPUTopology{
				Sockets: sockets,
				Cores:   cores,
				Threads: threads,
			},
		},
		Clock:   &libvirtxml.DomainClock{Offset: string(machinedef.Clock(def))},
		Devices: commonDevices(),
	}

	if m.Emulated {
		d.Type, d.CPU.Mode = "qemu", "maximum"
	}
	if m.RunID != "" {
		d.Metadata = &libvirtxml.DomainMetadata{XML: fmt.Sprintf(`<weir:run xmlns:weir="%s" id="%s"/>`, MetadataNamespace, html.EscapeString(m.RunID))}
	}
	if def.OS == api.GuestWindows { // a domain controller learns from a new generation ID that it was restored
		d.GenID = &libvirtxml.DomainGenID{}
	}
	if def.OS == api.GuestWindows && !m.Emulated {
		enlighten(&d)
	}

	if def.TPM.Model != "" {
		emulator := &libvirtxml.DomainTPMBackendEmulator{Version: def.TPM.Version, PersistentState: yesOrNo(m.KeepTPM)}
		d.Devices.TPMs = []libvirtxml.DomainTPM{{Model: def.TPM.Model, Backend: &libvirtxml.DomainTPMBackend{Emulator: emulator}}}
	}

	if def.Firmware == api.FirmwareUEFISecure || def.UEFICode.SMM {
		d.Features.SMM = &libvirtxml.DomainFeatureSMM{State: "on"}
	}

	// Nobody would wake a sleeping copy, and the 2 MiB build of OVMF hangs if it has both SMM and
	// the sleep state S3.
	never := &libvirtxml.DomainPMPolicy{Enabled: "no"}
	d.PM = &libvirtxml.DomainPM{SuspendToMem: never, SuspendToDisk: never}
	m.addDisks(d.Devices)

	if err := m.addDiskIDs(&d); err != nil {
		return "", err
	}

	m.addInterfaces(d.Devices)
	return d.Marshal()
}

// enlighten adds the Hyper-V interfaces that KVM offers on every processor. Without them, Windows
// is slow, and may crash on a busy host.
func enlighten(d *libvirtxml.Domain) {
	on := libvirtxml.DomainFeatureState{State: "on"}
	d.Features.HyperV = &libvirtxml.DomainFeatureHyperV{
		Relaxed:   &on,
		VAPIC:     &on,
		VPIndex:   &on,
		Synic:     &on,
		Spinlocks: &libvirtxml.DomainFeatureHyperVSpinlocks{DomainFeatureState: on, Retries: 8191},
		STimer:    &libvirtxml.DomainFeatureHyperVSTimer{DomainFeatureState: on},
	}
	d.Clock.Timer = []libvirtxml.DomainTimer{{Name: "hypervclock", Present: "yes"}}
}

func yesOrNo(yes bool) string {
	if yes {
		return "yes"
	}
	return "no"
}

// commonDevices returns the devices that every domain has.
func commonDevices() *libvirtxml.DomainDeviceList {
	noListener := []libvirtxml.DomainGraphicListener{{}}
	return &libvirtxml.DomainDeviceList{
		Consoles: []libvirtxml.DomainConsole{{Source: &libvirtxml.DomainChardevSource{Pty: &libvirtxml.DomainChardevSourcePty{}}}},
		Channels: []libvirtxml.DomainChannel{{
			Source: &libvirtxml.DomainChardevSource{UNIX: &libvirtxml.DomainChardevSourceUNIX{}},
			Target: &libvirtxml.DomainChannelTarget{VirtIO: &libvirtxml.DomainChannelTargetVirtIO{Name: AgentChannel}},
		}},
		Graphics: []libvirtxml.DomainGraphic{{VNC: &libvirtxml.DomainGraphicVNC{Listeners: noListener}}},
		Videos:   []libvirtxml.DomainVideo{{Model: libvirtxml.DomainVideoModel{Type: "vga"}}},
	}
}

func (m *Machine) osXML() *libvirtxml.DomainOS {
	x := &libvirtxml.DomainOS{Type: &libvirtxml.DomainOSType{Arch: "x86_64", Machine: m.machineType(), Type: "hvm"}}
	if m.Definition.Firmware == api.FirmwareBIOS {
		return x
	}

	if store, ok := m.variables(); ok && store.Kind == File {
		x.NVRam = &libvirtxml.DomainNVRam{NVRam: store.Place} // the only form that libvirt before 8.5 accepts
	} else if ok {
		x.NVRam = &libvirtxml.DomainNVRam{Source: newSourceXML(store)}
	}

	if m.Loader != "" {
		x.Loader = &libvirtxml.DomainLoader{
			Path:     m.Loader,
			Readonly: "yes",
			Type:     "pflash",
			Secure:   yesOrNo(m.Definition.UEFICode.SMM),
		}
		return x
	}

	if m.RawFirmware && x.NVRam != nil {
		x.Loader, x.NVRam.Format = &libvirtxml.DomainLoader{Format: "raw"}, "raw"
	}

	secure := yesOrNo(m.Definition.Firmware == api.FirmwareUEFISecure)
	x.Firmware = "efi"
	x.FirmwareInfo = &libvirtxml.DomainOSFirmwareInfo{Features: []libvirtxml.DomainOSFirmwareFeature{
		{Name: "enrolled-keys", Enabled: secure},
		{Name: "secure-boot", Enabled: secure},
	}}

	return x
}

// machineType returns QEMU's name for the chipset.
func (m *Machine) machineType() string {
	if machinedef.Chipset(m.Definition) == api.ChipsetQ35 {
		return "q35"
	}
	return "pc"
}

var targetPrefixes = map[api.DiskBus]string{api.BusVirtio: "vd", api.BusSCSI: "sd", api.BusSATA: "sd", api.BusIDE: "hd"}

// targetIndexes numbers the target names of disks. A VM is protected by these names, so if all
// volumes end with one, as web-vda and web-vdc do, the names are kept, unless that would change the
// order of the disks.
func targetIndexes(disks []machinedef.Disk) []int {
	var counted, named []int
	count, next := map[string]int{}, map[string]int{}
	for _, d := range disks {
		prefix, limit := targetPrefixes[d.Bus], machinedef.DisksMax
		if d.Bus == api.BusIDE {
			limit = 4
		}
		counted = append(counted, count[prefix])
		count[prefix]++
		for n := next[prefix]; n < limit; n++ {
			if strings.HasSuffix(d.Volume, "-"+prefix+DriveLetters(n)) {
				named, next[prefix] = append(named, n), n+1
			}
		}
	}

	if len(named) == len(disks) {
		return named
	}
	return counted
}

func (m *Machine) addDisks(devices *libvirtxml.DomainDeviceList) {
	targets, boot := targetIndexes(m.Definition.Disks), machinedef.BootOrder(m.Definition)
	controllers := map[api.DiskBus]int{}
	for i, d := range m.Definition.Disks {
		x := newDiskXML(d, m.Disks[d.Volume], targetPrefixes[d.Bus]+DriveLetters(targets[i]))
		if m.OverlayDir != "" {
			x.Source, x.Driver.Type = newSourceXML(Disk{File, m.overlayPath(i)}), "qcow2"
		}
		if m.Reconnect {
			enableReconnect(x.Source)
		}
		if boot[i] > 0 {
			x.Boot = &libvirtxml.DomainDeviceBoot{Order: uint(boot[i])}
		}

		if slices.Contains(controllerBuses, d.Bus) {
			a := m.addressOf(d, targets[i])
			controllers[d.Bus] = max(controllers[d.Bus], a.controller+1)
			if m.placedControllers(d.Bus) != nil { // otherwise libvirt derives the same address from the name
				x.Address = a.xml()
			}
		} else if machinedef.IsPlaced(d) {
			x.Address = newAddressXML(d.PCI.Bus, d.PCI.Slot, 0)
		}

		devices.Disks = append(devices.Disks, x)
	}

	for _, bus := range controllerBuses {
		m.addControllers(devices, bus, controllers[bus])
	}
}

func (m *Machine) addControllers(devices *libvirtxml.DomainDeviceList, bus api.DiskBus, count int) {
	placed := m.placedControllers(bus)
	for i := range count {
		x := libvirtxml.DomainController{Type: string(bus), Index: new(uint(i))}
		if bus == api.BusSCSI {
			x.Model = "virtio-scsi" // few guests can drive libvirt's default
		}
		if i < len(placed) && !m.isBuiltIn(bus, placed[i]) {
			x.Address = newAddressXML(placed[i].Bus, placed[i].Slot, 0)
		}
		devices.Controllers = append(devices.Controllers, x)
	}
}
