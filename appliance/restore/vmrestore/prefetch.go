package vmrestore

import (
	"cmp"
	"context"
	"fmt"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/protect/vm"
	"github.com/weirstor/weir/intercept/vfs/reserve"
	"github.com/weirstor/weir/replicate/blocksync"
	"github.com/weirstor/weir/target/ranges"
)

// A prefetch takes only a share of the free space in the scratch directory, because the rounds of
// all VMs need that too.
const (
	prefetchShare    = 4
	prefetchBytesMax = 64 << 30
)

// Prefetched is the part of a Sync's work that was done while the VM ran. The zero value has none.
type Prefetched struct {
	caches   map[string]*blockCache // by disk
	sound    map[fileID]bool        // the qcow2 images that have passed their check
	received int64                  // compressed bytes
}

// Close frees the space of the fetched blocks. It can be repeated.
func (f Prefetched) Close() {
	for _, c := range f.caches {
		c.close()
	}
}

// Prefetch fetches the blocks that have changed between p and the newest point of a running VM. It
// fails if some are lost, or do not fit into the images. It changes nothing, and uses only
// opt.Salvage and opt.Progress. The caller closes the result, also after an error.
func Prefetch(ctx context.Context, t Target, p, newest Point, opt Options) (Prefetched, error) {
	f := Prefetched{caches: map[string]*blockCache{}, sound: map[fileID]bool{}}
	j := &job{target: t, point: p, preview: true}
	defer j.close()

	if err := j.plan(ctx); err != nil {
		return f, err
	}

	changing, err := j.predictDifferences(ctx, newest)
	if err == nil {
		err = j.check(ctx, changing, opt)
	}
	if err != nil {
		return f, err
	}

	scratch := cmp.Or(t.Scratch, vm.DefaultScratch)
	space := prefetchSpace(scratch, changing)
	var lost api.VolumeRanges
	for _, d := range changing {
		limit := min(space, d.difference.Bytes())
		found, err := f.fetch(ctx, d, scratch, limit, opt.Progress)
		if err != nil {
			return f, fmt.Errorf("fetching disk %s: %w", d.Name, err)
		}
		space, lost = space-limit, d.appendRanges(lost, found)
	}

	for _, d := range j.disks {
		f.sound[identify(d.storage.Path)] = d.passesCheck(ctx)
	}

	return f, opt.checkLost(lost)
}

// predictDifferences returns the disks that need data if they hold the newest point. Their
// differences lack the blocks that become zero.
func (j *job) predictDifferences(ctx context.Context, newest Point) (changing []*disk, _ error) {
	for _, d := range j.disks {
		if d.Name == vm.NVRAMDisk || !newest.covers(d) {
			continue
		}

		changes, err := newest.changesSince(ctx, j.point, d.Name)
		if err == nil {
			d.source, err = blocksync.NewSource(j.point.Conn, j.point.ID, d.Volume, d.Near)
		}
		if err == nil {
			d.difference, err = d.source.CompareChanges(ctx, &Image{}, changes)
		}
		if err != nil {
			return nil, fmt.Errorf("listing the changes of disk %s: %w", d.Name, err)
		}
		if d.difference.Bytes() > 0 {
			changing = append(changing, d)
		}
	}

	return changing, nil
}

// prefetchSpace returns the bytes that may be stored in a directory. It leaves space for the growth
// of the images.
func prefetchSpace(dir string, changing []*disk) int64 {
	free := reserve.Measure(dir).Available()
	for _, d := range changing {
		if identify(d.storage.Path).device == identify(dir).device {
			free -= d.growth(nil)
		}
	}
	return min(max(free, 0)/prefetchShare, prefetchBytesMax)
}

func (f *Prefetched) fetch(ctx context.Context, d *disk, dir string, limit int64, progress progressFunc) (lost ranges.Set, _ error) {
	cache, err := newBlockCache(dir)
	if err != nil {
		return nil, err
	}

	f.caches[d.Name] = cache
	var done int64
	lost, err = d.source.Prefetch(ctx, d.difference, limit, func(data []byte, off int64) {
		cache.store(data, off)
		done += int64(len(data))
		progress.report("fetching", d, done, limit)
	})

	f.received += d.source.Received()
	return lost, err
}

// passesCheck reports whether d is a qcow2 image without damage. The check reads all metadata, so
// it is best done while the VM runs. The VM's writes can make a sound image fail, and Sync then
// checks it again.
func (d *disk) passesCheck(ctx context.Context) bool {
	c := container{header: make([]byte, headerBytes)}
	if d.storage.Format != "qcow2" || c.readFile(d.storage.Path) != nil {
		return false
	}
	damage, err := c.check(ctx)
	return damage == "" && err == nil
}
