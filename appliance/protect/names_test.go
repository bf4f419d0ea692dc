package protect

import "testing"

func TestDiskNames(t *testing.T) {
	names := DiskNames{"vda": "nvme0n1", "vdb": "vda", "vdc": "sda", "vde": "sda-added"}
	for disk, want := range map[string]string{
		"vda":   "nvme0n1",
		"vdb":   "vda",
		"vdd":   "vdd",
		"nvram": "nvram",
		"sda":   "sda-added-added",
	} {
		if got := names.InPoints(disk); got != want || names.InSource(want) != disk {
			t.Errorf("%s becomes %s, want %s, which leads back to %s", disk, got, want, names.InSource(want))
		}
	}
}
