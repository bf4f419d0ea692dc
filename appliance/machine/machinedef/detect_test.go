package machinedef

import (
	"slices"
	"testing"

	"github.com/weirstor/weir/admin/api"
)

func TestChooseBootDisk(t *testing.T) {
	data := Partitioned{Types: []string{"0x07"}, BootCode: true}
	for name, c := range map[string]struct {
		firmware api.Firmware
		second   Partitioned
		want     []int
	}{
		"UEFI":               {api.FirmwareUEFI, Partitioned{Types: efiSystemTypes[:1]}, []int{0, 1}},
		"BIOS":               {api.FirmwareBIOS, Partitioned{Types: data.Types, BootCode: true, Active: true}, []int{0, 1}},
		"for other firmware": {api.FirmwareBIOS, Partitioned{Types: efiSystemTypes[:1]}, []int{1, 0}},
		"no loader":          {api.FirmwareUEFI, data, []int{1, 0}},
	} {
		d := ChooseBootDisk(Definition{Firmware: c.firmware, Disks: make([]Disk, 2)}, []Partitioned{data, c.second})
		if got := BootOrder(d); !slices.Equal(got, c.want) {
			t.Errorf("%s: the boot order is %v, want %v", name, got, c.want)
		}
	}
}
