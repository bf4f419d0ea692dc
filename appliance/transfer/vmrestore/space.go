package vmrestore

import (
	"context"
	"encoding/json"
	"fmt"
	"path/filepath"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/protect/vm"
	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/intercept/vfs/reserve"
	"github.com/weirstor/weir/target/ranges"
)

// checkSpace returns an error unless the differences fit. It reads the images' allocation only if that decides the answer.
func (j *job) checkSpace(ctx context.Context, disks []*disk) error {
	if j.checkGrowth(disks, func(*disk) ranges.Set { return nil }) == nil {
		return nil
	}
	return j.checkGrowth(disks, func(d *disk) ranges.Set { return d.allocated(ctx) })
}

func (j *job) checkGrowth(disks []*disk, allocated func(*disk) ranges.Set) error {
	needed := map[uint64]int64{} // by file system
	for _, d := range disks {
		path := d.storage.Path
		if d.action == api.RestoreCreate {
			path = filepath.Dir(path)
		}
		device := identify(path).device
		needed[device] += d.growth(allocated(d))
		if err := reserve.Measure(path).Check("the restore of VM "+j.Domain, needed[device]); err != nil && needed[device] > 0 {
			return api.Advise(fmt.Errorf("%w: %w", api.ErrConflict, err), "free some space, and try again")
		}
	}
	return nil
}

// growth returns the size of the clusters that the differences touch, apart from the allocated ones.
func (d *disk) growth(allocated ranges.Set) (n int64) {
	cluster := int64(64 << 10) // QEMU's default
	if d.storage.Format == "raw" {
		cluster = leaf.BlockSize
	}
	var counted int64
	for r := range d.difference.Ranges() {
		off, end := max(counted, r.Off/cluster*cluster), (r.End()+cluster-1)/cluster*cluster
		n, counted = n+end-off-allocated.Within(off, end-off).Len(), end
	}
	return n
}

// allocated returns the ranges of the disk that are known to be overwritten in place.
func (d *disk) allocated(ctx context.Context) (set ranges.Set) {
	var extents []struct {
		Start, Length, Depth int64
		Data                 bool
		Offset               *int64 // absent for a compressed cluster
	}
	out, err := vm.QEMUImg(ctx, "map", "--force-share", "--output=json", "-f", d.storage.Format, d.storage.Path)
	if err != nil || d.chain.Snapshots || json.Unmarshal(out, &extents) != nil {
		return nil
	}
	for _, x := range extents {
		if x.Depth == 0 && x.Data && x.Offset != nil {
			set.Add(x.Start, x.Length)
		}
	}
	return set
}
