package diskspace

import (
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// measuredDisk has a fixed amount of free space, and adds up what its files preallocate.
type measuredDisk struct {
	vfs.FS
	free         uint64
	preallocated int64
}

func (d *measuredDisk) GetDiskUsage(string) (vfs.DiskUsage, error) {
	return vfs.DiskUsage{AvailBytes: d.free}, nil
}

type measuredFile struct {
	vfs.File
	disk *measuredDisk
}

func (f measuredFile) Preallocate(_, n int64) error {
	f.disk.preallocated += n
	return nil
}

// The logs of the index do not preallocate the space that a nearly full node needs to free its
// packs.
func TestPreallocationNeedsPlentyOfSpace(t *testing.T) {
	const logBytes = 18 << 20
	for free, want := range map[uint64]int64{40 << 20: 0, 1 << 40: logBytes} {
		disk := &measuredDisk{FS: vfs.NewMem(), free: free}
		spare, err := NewSpare(disk, "index.spare", 0)
		if err != nil {
			t.Fatal(err)
		}
		file := &waitingFile{fs: NewFS(disk, spare, nil), f: measuredFile{disk: disk}}
		if err := file.Preallocate(0, logBytes); err != nil || disk.preallocated != want {
			t.Errorf("%d bytes free: %d were preallocated, want %d (%v)", free, disk.preallocated, want, err)
		}
	}
}
