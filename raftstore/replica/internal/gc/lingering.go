package gc

import (
	"cmp"
	"maps"
	"slices"
	"time"
)

// lingering holds dead store packs whose deletion is delayed because there is a bucket. Until a manifest covers their points,
// these packs are the only source from which a lost index could recover those points. It is guarded by Deleter.mu.
type lingering struct {
	since map[uint32]time.Time
	bytes map[uint32]int64
	sum   int64
}

// linger reports whether the deletion of a dead pack is delayed until EndLingering.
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

// EndLingering deletes the packs that began to linger before the given time. It also deletes the oldest packs while the total
// exceeds Options.LingerBytes.
func (d *Deleter) EndLingering(before time.Time) {
	d.mu.Lock()
	r := &d.lingering
	order := slices.SortedFunc(maps.Keys(r.since), func(a, b uint32) int { return cmp.Or(r.since[a].Compare(r.since[b]), cmp.Compare(a, b)) })
	var out []uint32
	for _, no := range order {
		if !r.since[no].Before(before) && r.sum <= d.opt.LingerBytes {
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

// LingeringBytes returns the size of the dead packs whose deletion is delayed.
func (d *Deleter) LingeringBytes() int64 {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.lingering.sum
}
