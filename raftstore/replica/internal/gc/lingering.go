package gc

import (
	"cmp"
	"maps"
	"slices"
	"time"
)

// lingering are closed store packs without a live block that stay for a while where there is a bucket: what they say of points that the
// bucket was not told of yet is nowhere else, should the index be lost. Guarded by deleter.mu.
type lingering struct {
	since map[uint32]time.Time
	bytes map[uint32]int64
	sum   int64
}

// linger reports whether a pack that could be deleted stays until endLingering.
func (d *Deleter) linger(no uint32, bytes int64) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	r := &d.lingering
	if _, known := r.since[no]; known || d.opt.LingerBytes <= 0 {
		return known
	}
	if r.since == nil {
		r.since, r.bytes = map[uint32]time.Time{}, map[uint32]int64{}
	}
	r.since[no], r.bytes[no] = time.Now(), bytes
	r.sum += bytes
	return true
}

// EndLingering deletes the packs that began to linger before told, and the oldest while there are more than Options.LingerBytes.
func (d *Deleter) EndLingering(told time.Time) {
	d.mu.Lock()
	r := &d.lingering
	order := slices.SortedFunc(maps.Keys(r.since), func(a, b uint32) int { return cmp.Or(r.since[a].Compare(r.since[b]), cmp.Compare(a, b)) })
	var out []uint32
	for _, no := range order {
		if !r.since[no].Before(told) && r.sum <= d.opt.LingerBytes {
			break
		}
		r.sum -= r.bytes[no]
		delete(r.since, no)
		delete(r.bytes, no)
		out = append(out, no)
	}
	d.mu.Unlock()
	for _, no := range out {
		if err := d.delete(no); err != nil {
			d.s.Opt.Logger.Warn("replica: a store pack that nothing needs is not deleted yet", "err", err)
		}
	}
}

// LingeringBytes is the size of the packs that linger.
func (d *Deleter) LingeringBytes() int64 {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.lingering.sum
}
