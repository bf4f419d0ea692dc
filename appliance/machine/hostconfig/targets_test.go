package hostconfig

import (
	"fmt"
	"strings"
	"testing"

	"github.com/weirstor/weir/admin/api"
)

func TestTargetNamesAreKept(t *testing.T) {
	for volumes, want := range map[string]string{
		"virtio:w-vda virtio:w-vdc scsi:w-sdb sata:w-sdaa": "[0 2 1 26]",
		"virtio:w-vdc virtio:w-vda":                        "[0 1]",
		"virtio:w-vdc virtio:data":                         "[0 1]",
		"virtio:w-sdb":                                     "[0]",
		"ide:w-hde":                                        "[0]",
	} {
		var disks []api.MachineDisk
		for _, disk := range strings.Fields(volumes) {
			bus, volume, _ := strings.Cut(disk, ":")
			disks = append(disks, api.MachineDisk{Bus: api.DiskBus(bus), Volume: volume})
		}
		if got := fmt.Sprint(targetIndexes(disks)); got != want {
			t.Errorf("%s: got %s, want %s", volumes, got, want)
		}
	}
}
