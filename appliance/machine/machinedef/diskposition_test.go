package machinedef

import (
	"fmt"
	"strings"
	"testing"

	"github.com/weirstor/weir/admin/api"
)

func TestImpossibleDiskPositionsAreRefused(t *testing.T) {
	var fullBus []string
	for slot := 2; slot <= 30; slot++ {
		fullBus = append(fullBus, fmt.Sprintf("{volume: v%d, pci: {slot: %[1]d}}", slot))
	}

	for _, x := range []struct{ disks, want string }{
		{"{volume: a, pci: {slot: 31}}", "slot 31 of bus 0 is used twice"},
		{"{volume: a, pci: {slot: 4}}, {volume: b, pci: {slot: 4}}", "slot 4 of bus 0 is used twice"},
		{"{volume: a, bus: scsi, pci: {slot: 4}}, {volume: b, bus: sata, pci: {slot: 4}, unit: 1}", "slot 4 of bus 0 is used twice"},
		{"{volume: a, bus: scsi, pci: {slot: 4}}, {volume: b, pci: {slot: 4}}", "unit 0 of the controller is used twice"},
		{"{volume: a, bus: sata, pci: {slot: 4}, unit: 6}", "6 is not between 0 and 5"},
		{"{volume: a, bus: scsi, unit: 1}", "needs the position of its controller"},
		{"{volume: a, bus: ide, pci: {slot: 4}}", "IDE controller"},
		{strings.Join(fullBus, ","), "too few free slots"},
	} {
		_, err := Parse([]byte("cpus: 1\nmemory: 1G\nfirmware: bios\nnics: [{pci: {slot: 31}}]\ndisks: [" + x.disks + "]"))
		if err == nil || !strings.Contains(err.Error(), x.want) {
			t.Errorf("%s: %v, want %s", x.disks, err, x.want)
		}
	}
}

func TestChangedDisksGiveUpTheirPositions(t *testing.T) {
	d := Default(api.FirmwareUEFI)
	InsertDisk(&d, 9, Disk{Volume: "new", Bus: api.BusSATA, PCI: BuiltInSATA, Unit: 1})
	InsertDisk(&d, 0, Disk{Volume: "lost", Bus: api.BusSATA, PCI: BuiltInSATA, Unit: 1})
	if err := Validate(d); err != nil || !IsPlaced(d.Disks[1]) {
		t.Errorf("with two disks for one port: %+v, %v", d.Disks, err)
	}
	fitted, _ := Fit(d, []Volume{{Name: "new", BlockSize: 4096}})
	if err := Validate(fitted); err != nil {
		t.Errorf("after a change of the bus: %v", err)
	}
}

func TestStoredFormWithDiskPositions(t *testing.T) {
	want := Disk{Volume: "os", Bus: api.BusSCSI, Discard: true, PCI: api.PCIPosition{Slot: 5}, Target: 1, Unit: 2}
	stored := strings.TrimSpace(sample(t, "stored-0.6.0.json"))
	d, err := Decode([]byte(stored))
	if err != nil || d.Disks[0] != want {
		t.Fatalf("got %+v, %v", d, err)
	}
	if got, err := Encode(d); err != nil || string(got) != stored {
		t.Errorf("got %s, %v", got, err)
	}
}

// A Windows VM with the defaults of virt-install has nothing to warn about.
func TestDefaultHardwareIsPlain(t *testing.T) {
	im, err := Parse([]byte(domainWith("", "<features><hyperv/></features><cpu mode='custom'><model>EPYC</model></cpu>",
		controllerAt(1, "pcie-root-port", 0, 2)+`<disk><target dev='vda'/><address bus='1' slot='0'/></disk>
<disk device='cdrom'><source index='1'/><target dev='sda'/></disk>
<sound model='ich9'/><redirdev bus='usb' type='spicevmc'/><watchdog model='itco'/>`)))
	if err != nil || len(im.Dropped) > 0 {
		t.Errorf("dropped %q, %v", im.Dropped, err)
	}
}
