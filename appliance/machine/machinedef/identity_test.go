package machinedef

import (
	"fmt"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/weirstor/weir/admin/api"
)

func domainWith(os, settings, devices string) string {
	return "<domain><memory unit='GiB'>1</memory><vcpu>8</vcpu><os><type machine='q35'/>" + os + "</os>" + settings + "<devices>" + devices + "</devices></domain>"
}

func interfaceWith(parts string) string {
	return "<interface><model type='virtio'/>" + parts + "</interface>"
}

func controllerAt(index int, model string, bus, slot int) string {
	return fmt.Sprintf("<controller type='pci' index='%d' model='%s'><address type='pci' bus='%#02x' slot='%#02x'/></controller>", index, model, bus, slot)
}

// A setting by which a guest identifies its devices is kept, or else reported.
func TestSettingsAreKeptOrReported(t *testing.T) {
	const (
		debian = "<metadata><libosinfo><os id='http://debian.org/debian/12'/></libosinfo></metadata>"
		scsi   = "<disk><target dev='sda' bus='scsi'/>%s</disk>"
		vmx    = "memSize = \"64\"\nnumvcpus = \"8\"\nethernet0.present = \"TRUE\"\nethernet0.virtualDev = \"e1000\"\n"
		pve    = "ostype: l26\ncores: 4\n"
	)

	// The bridge behind the first port takes bus 2, so the second port has bus 3.
	ports := controllerAt(1, "pcie-root-port", 0, 2) + controllerAt(2, "pcie-root-port", 0, 3) + controllerAt(3, "pcie-to-pci-bridge", 1, 0)
	onSecondPort := "<disk><driver discard='unmap'/><target dev='vda'/><address bus='2' slot='0'/></disk>"
	onController := fmt.Sprintf(scsi, "<address type='drive' controller='1' target='2' unit='300'/>")
	for name, x := range map[string]struct{ text, want string }{
		"root port":       {domainWith("", "", ports+interfaceWith("<address bus='0x02' slot='0x00'/>")), "pci: {bus: 3, slot: 0, bridge: pcie-root-port}"},
		"nested bridge":   {domainWith("", "", ports+interfaceWith("<address bus='3' slot='0x12'/>")), "pci: {bus: 2, slot: 18, bridge: pcie-to-pci-bridge}"},
		"second function": {domainWith("", "", interfaceWith("<address slot='5' function='1'/>")), "lacks the PCI position of interface 1"},
		"unknown bus":     {domainWith("", "", interfaceWith("<address bus='9' slot='5'/>")), "lacks the PCI position of interface 1"},
		"virtio disk":     {domainWith("", "", ports+onSecondPort), "discard: true\n    pci: {bus: 3, slot: 0, bridge: pcie-root-port}"},
		"moved bridge":    {domainWith("", "<features><hyperv/></features>", ports+onSecondPort), `lacks the position of the PCI bridge of disk "vda"`},
		"SCSI controller": {domainWith("", "", onController+"<controller type='scsi' index='1'><address slot='7'/></controller>"),
			"pci: {bus: 0, slot: 7}\n    target: 2\n    unit: 300"},
		"no controller":   {domainWith("", "", onController), `lacks the position of disk "sda"`},
		"SATA port":       {domainWith("", "", "<disk><target dev='sda' bus='sata'/><address type='drive' unit='3'/></disk>"), "slot: 31}\n    unit: 3"},
		"Proxmox discard": {pve + "sata0: a:b,discard=on", "discard: true"},
		"ACPI index":      {domainWith("", "", interfaceWith("<acpi index='4'/>")), "acpi_index: 4"},
		"port group":      {domainWith("", "", interfaceWith("<source network='ovs' portgroup='dmz'/>")), "network: ovs\n    port_group: dmz"},
		"unplugged":       {domainWith("", "", interfaceWith("<link state='down'/>")), "link_down: true"},
		"filter":          {domainWith("", "", interfaceWith("<filterref/>")), "lacks the setting <filterref> of interface 1"},
		"trunk":           {domainWith("", "", interfaceWith("<vlan><tag id='1'/><tag id='2'/></vlan>")), "lacks the setting <vlan>"},
		"WWN":             {domainWith("", "", fmt.Sprintf(scsi, "<wwn>0x5000C50000000001</wwn>")), "wwn: 5000c50000000001"},
		"read-only disk":  {domainWith("", "", fmt.Sprintf(scsi, "<readonly/>")), `lacks the setting <readonly> of disk "sda"`},
		"unknown element": {domainWith("", "<later/>", ""), "lacks the settings in <later>"},
		"topology":        {domainWith("", "<cpu><topology sockets='2' cores='2' threads='2'/></cpu>", ""), "sockets: 2\nthreads: 2"},
		"Linux, local":    {domainWith("", debian+"<clock offset='localtime'/>", ""), "q35\nclock: localtime"},
		"Windows, UTC":    {domainWith("", "<features><hyperv/></features>", ""), "os: windows\nclock: utc"},
		"no keys":         {domainWith("<loader secure='yes' type='pflash'/><nvram template='/a/OVMF_VARS.fd'/>", "", ""), "firmware: uefi\n"},
		"only keys":       {domainWith("<loader type='pflash'/><firmware><feature name='enrolled-keys' enabled='yes'/></firmware>", "", ""), "uefi-secure"},
		"LUN":             {domainWith("", "", "<disk device='lun'><target dev='sda'/></disk>"), "lacks the SCSI passthrough"},
		"varstore":        {domainWith("<varstore/>", "", ""), "lacks the UEFI variables"},
		"ACPI table":      {domainWith("<acpi/>", "", ""), "lacks the setting <acpi> of <os>"},
		"virtual port":    {domainWith("", "", interfaceWith("<virtualport/>")), "lacks the setting <virtualport>"},
		"NUMA cells":      {"<domain><cpu><numa><cell memory='1048576'/><cell memory='2' unit='GiB'/></numa></cpu></domain>", "memory: 3GiB"},
		"Proxmox model":   {pve + "sata0: a:b,model=x", "lacks the setting model of disk sata0"},
		"VMX position":    {vmx + `guestOS = "debian12-64"`, "lacks the PCI positions"},
		"Proxmox":         {pve + "net1: virtio,link_down=1", "link_down: true\n    pci: {bus: 0, slot: 19}"},
		"Proxmox, net6":   {pve + "net6: virtio", "lacks the PCI position"},
		"Proxmox clock":   {pve + "localtime: 1", "clock: localtime"},
		"Proxmox WWN":     {pve + "sata0: a:b,wwn=0x5000c50000000001", "lacks the WWN"},
		"VMX unplugged":   {vmx + `ethernet0.startConnected = "FALSE"`, "link_down: true"},
		"VMX sockets":     {vmx + `cpuid.coresPerSocket = "4"`, "sockets: 2"},
		"OVF unplugged":   {strings.Replace(sample(t, "db.ovf"), "<rasd:Connection>", "<AutomaticAllocation>false</AutomaticAllocation><rasd:Connection>", 1), "link_down: true"},
	} {
		im, err := Parse([]byte(x.text))
		if err != nil {
			t.Errorf("%s: %v", name, err)
			continue
		}
		text, err := FormatYAML(im.Definition)
		if text += strings.Join(im.Warnings(), "\n"); err != nil || !strings.Contains(text, x.want) {
			t.Errorf("%s: %v; want %q in\n%s", name, err, x.want, text)
		}
	}
}

func TestWarningsAreLimitedAndStable(t *testing.T) {
	var devices strings.Builder
	for i := range 50000 {
		fmt.Fprintf(&devices, "<d%d/>", i)
	}

	im, err := Parse([]byte(domainWith("", "", devices.String())))
	shifted, _ := Parse([]byte(domainWith("\n", "", devices.String())))
	if err != nil || len(im.Dropped) != droppedMax+1 || !slices.Equal(im.Warnings(), shifted.Warnings()) {
		t.Fatalf("%v, %d dropped, warnings %q", err, len(im.Dropped), im.Warnings())
	}

	im.Definition.Warnings = LimitWarnings(append([]string{"run:\n  \x1b[2J" + strings.Repeat("ü", 1000)}, im.Warnings()...))
	if err := Validate(im.Definition); err != nil {
		t.Error(err)
	}
}

func TestImpossiblePositionsAreRefused(t *testing.T) {
	for positions, want := range map[string]string{
		"{pci: {slot: 31}}":                                       "pci.slot: 31 is not between 1 and 30",
		"{pci: {bus: 1, slot: 1}}":                                "pci.bridge:",
		"{pci: {bus: 9999999, bridge: pcie-root-port}}":           "pci.bus:",
		"{pci: {slot: 3}}, {pci: {slot: 3}}":                      "used twice",
		"{acpi_index: 1}, {acpi_index: 1}":                        "used twice",
		"{pci: {bus: 1, slot: 1, bridge: pci-bridge}}":            "needs an unused bus",
		"{pci: {bus: 2, slot: 1, bridge: 'pci-bridge,romfile='}}": "pci.bridge:",
	} {
		if _, err := Parse([]byte("cpus: 1\nmemory: 1G\nfirmware: uefi\nnics: [" + positions + "]")); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v, want %s", positions, err, want)
		}
	}
}

// The fixture has the fields that release 0.4.0 added (docs/dev/formats/recovery.md).
func TestStoredFormWithPositions(t *testing.T) {
	want := Definition{
		CPUs:        8,
		MemoryBytes: 1 << 30,
		Firmware:    "uefi",
		Sockets:     2,
		Threads:     2,
		Clock:       "localtime",
		Warnings:    []string{"The copy lacks the TPM."},
		Disks:       []Disk{{Volume: "os", Bus: "scsi", WWN: "5000c50000000001"}},
		NICs: []NIC{{
			Model:     "virtio",
			Network:   "ovs",
			PortGroup: "dmz",
			LinkDown:  true,
			PCI:       api.PCIPosition{Bus: 6, Slot: 18, Bridge: "pci-bridge"},
			ACPIIndex: 1,
		}},
	}

	stored := strings.TrimSpace(sample(t, "stored-0.4.0.json"))
	if got, err := Decode([]byte(stored)); err != nil || !reflect.DeepEqual(got, want) {
		t.Errorf("got %+v, %v", got, err)
	}
	if got, err := Encode(want); err != nil || string(got) != stored {
		t.Errorf("got %s, %v", got, err)
	}
}
