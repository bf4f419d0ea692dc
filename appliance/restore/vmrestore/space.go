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
	"github.com/weirstor/weir/replicate/blocksync"
	"github.com/weirstor/weir/target/nbd/client"
	"github.com/weirstor/weir/target/ranges"
)

// estimateSpace sets Plan.Space without comparing the disks, and returns an error if that does not
// fit. It errs towards too little.
func (j *job) estimateSpace(ctx context.Context) error {
	least := map[*disk]int64{}
	j.Space = map[string]int64{}

	for _, d := range j.disks {
		if !d.isFile() || !d.direct && d.action != api.RestoreCreate {
			continue
		}

		image, err := j.read(ctx, d)
		if err != nil {
			continue // the VM may be changing its metadata
		}

		used := image.allocated().Len()
		d.holes = image.size - used
		if used >= d.newSize {
			continue
		}

		source, err := blocksync.NewSource(j.point.Conn, j.point.ID, d.Volume, nil)
		if err != nil {
			return err
		}

		data, err := source.DataBytes(ctx)
		if err != nil {
			return err
		}

		least[d] = max(0, data-used)
		j.Space[filepath.Dir(d.storage.Path)] += least[d]
	}

	return j.checkGrowth(j.disks, func(d *disk) int64 { return least[d] })
}

// checkSpace returns an error unless the differences fit. It reads the images' allocation only if
// that decides the answer.
func (j *job) checkSpace(ctx context.Context, disks []*disk) error {
	if j.checkGrowth(disks, func(d *disk) int64 { return d.growth(nil) }) == nil {
		return nil
	}
	return j.checkGrowth(disks, func(d *disk) int64 { return d.growth(j.allocated(ctx, d)) })
}

func (j *job) checkGrowth(disks []*disk, growth func(*disk) int64) error {
	needed := map[uint64]int64{} // by file system
	for _, d := range disks {
		if !d.isFile() {
			continue
		}

		path, n := d.storage.Path, growth(d)
		if d.action == api.RestoreCreate {
			path = existingParent(path)
			if d.storage.Format == "raw" && vm.Encryption(d.element) != nil { // LUKS stores zeroes like any data
				n = d.newSize
			}
		}

		device := identify(path).device
		needed[device] += n
		if err := reserve.Measure(path).Check("the restore of VM "+j.Domain, needed[device]); err != nil && needed[device] > 0 {
			return api.Advise(fmt.Errorf("%w: %w", api.ErrConflict, err), "free some space, and try again")
		}
	}

	return nil
}

// growth returns the size of the clusters that get new data, apart from the allocated ones.
func (d *disk) growth(allocated ranges.Set) (n int64) {
	cluster := int64(64 << 10) // QEMU's default
	if d.storage.Format == "raw" {
		cluster = leaf.BlockSize
	}
	var counted int64
	for r := range d.difference.DataRanges() {
		off, end := max(counted, r.Off/cluster*cluster), (r.End()+cluster-1)/cluster*cluster
		n, counted = n+end-off-allocated.Within(off, end-off).Len(), end
	}
	return n
}

// allocated returns the ranges of the disk that are known to be overwritten in place.
func (j *job) allocated(ctx context.Context, d *disk) (set ranges.Set) {
	if d.action == api.RestoreCreate || d.chain.Snapshots {
		return nil
	}

	if !d.direct { // NBD does not say which image of a chain has the data
		if image, err := j.read(ctx, d); err == nil && len(d.chain.Backing) == 0 {
			return image.allocated()
		}
		return nil
	}

	var extents []struct {
		Start, Length, Depth int64
		Data                 bool
		Offset               *int64 // absent for a compressed cluster
	}

	out, err := vm.QEMUImg(ctx, "map", "--force-share", "--output=json", "-f", d.storage.Format, d.storage.Path)
	if err != nil || json.Unmarshal(out, &extents) != nil {
		return nil
	}

	for _, x := range extents {
		if x.Depth == 0 && x.Data && x.Offset != nil {
			set.Add(x.Start, x.Length)
		}
	}

	return set
}

// allocated returns the ranges that are known to occupy space.
func (m *Image) allocated() (set ranges.Set) {
	for off := int64(0); off < m.size; {
		extents, err := m.nbd.BlockStatus(off, min(m.size-off, 1<<30))
		if err != nil || len(extents) == 0 {
			break
		}
		for _, x := range extents {
			if x.Flags&client.ExtentHole == 0 {
				set.Add(off, x.Len)
			}
			off += x.Len
		}
	}

	return set
}
