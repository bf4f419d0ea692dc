package hostconfig

import (
	"io/fs"
	"os"
	"strings"

	"github.com/weirstor/weir/admin/api"
)

// DestinationDisks returns the disks of a migration or of Failover.Destination, by volume. A
// clone's volume is reached over NBD until the clone has filled its disk.
func DestinationDisks(m api.Migration) map[string]Disk {
	disks := map[string]Disk{}
	add := func(volume string, d Disk) {
		if _, has := disks[volume]; !has && d.Place != "" {
			disks[volume] = d
		}
	}

	for _, d := range m.Disks {
		add(d.Volume, Disk{DiskKind(d.Kind), d.Place})
	}

	if m.Clone == nil {
		return disks
	}

	for _, v := range m.Clone.Volumes {
		if m.Clone.Filled && v.Place != "" {
			add(v.Volume, Disk{kindOfPath(v.Place), v.Place})
		} else {
			add(v.Volume, Disk{NBD, v.Attach.NBD})
		}
	}

	return disks
}

// kindOfPath distinguishes a block device from a file. If the path exists only on another machine,
// its name must decide.
func kindOfPath(path string) DiskKind {
	isBlock := strings.HasPrefix(path, "/dev/") && !strings.HasPrefix(path, "/dev/shm/")
	if info, err := os.Stat(path); err == nil {
		isBlock = info.Mode().Type() == fs.ModeDevice
	}
	if isBlock {
		return Block
	}
	return File
}
