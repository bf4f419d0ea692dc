package codec

import (
	"sort"

	"github.com/weirstor/weir/intercept/ident"
)

// Bounds of the index of earlier content.
const (
	minSubBlock   = 256
	maxSubBlock   = 4096
	minIndexBytes = 64 << 10
)

// index finds earlier content of a group by its fingerprint. Its unit is the sub-block, an aligned
// range of 256 to 4096 bytes of a volume. Each sub-block has one 4-byte entry, consisting of its
// location and a tag, in the bucket selected by the fingerprint of its peak. Nothing else is
// stored. Every hit is verified against the volume, so a stale entry is only a miss. Memory use
// grows with the indexed content, not with the size of the volumes.
type index struct {
	*locations
	table   *table
	reached uint64 // the table can store locations below this
	scanned map[ident.VolumeID]int64
	recent  *recentIndex // nil if sub is minSubBlock
	added   int64        // number of inserts
	saved   int64        // the value of added that the index file includes
	sink    uint32       // unused value that keeps the compiler from removing the loads in insertAll
}

// newIndex returns an empty index of at most limit bytes, for volumes with a total size of
// volumeBytes.
func newIndex(limit, volumeBytes int64) *index {
	return newIndexOf(subBlockFor(limit, volumeBytes), limit, volumeBytes)
}

// newIndexOf is newIndex for sub-blocks of sub bytes.
func newIndexOf(sub int, limit, volumeBytes int64) *index {
	x := &index{locations: newLocations(sub), table: newTable(), scanned: make(map[ident.VolumeID]int64)}
	x.allow(limit, volumeBytes)
	return x
}

// allow raises the size limits of the index. The arguments are those of newIndex.
func (x *index) allow(limit, volumeBytes int64) {
	x.table.allow(min(limit, 4*entryBytes*(volumeBytes/int64(x.sub))))
	x.locations.allow(1 << (leastReach + x.table.bitsMax))
	if x.sub > minSubBlock && x.recent == nil {
		x.recent = newRecentIndex(limit, volumeBytes)
	}
}

// memory returns the approximate size of the index in bytes.
func (x *index) memory() int64 {
	capacity, _ := x.table.size()
	n := int64(capacity)*entryBytes + int64(len(x.slots))*slotMemory
	if x.recent != nil {
		n += x.recent.memory()
	}
	return n
}

// fits reports whether the index's sub-block size is still large enough for volumes with a total
// size of volumeBytes.
func (x *index) fits(limit, volumeBytes int64) bool { return subBlockFor(limit, volumeBytes) <= x.sub }

// subBlockFor returns the smallest sub-block size at which an index of limit bytes has an entry for
// every sub-block in volumeBytes.
func subBlockFor(limit, volumeBytes int64) int {
	entries := int64(1)
	for entries*2*entryBytes <= max(limit, minIndexBytes) {
		entries *= 2
	}
	sub := minSubBlock
	for sub < maxSubBlock && volumeBytes/int64(sub) > entries {
		sub *= 2
	}
	return sub
}

// location returns the location of the sub-block at off in volume v, and grows the table if
// necessary to store it.
func (x *index) location(v ident.VolumeID, off int64) uint32 {
	loc := x.locate(v, off)
	if end := x.end(); end > x.reached {
		bits := uint(0)
		for end > 1<<(leastReach+bits) {
			bits++
		}
		x.table.reach(bits)
		x.reached = 1 << (leastReach + bits)
	}
	return loc
}

// insertGroup is how many entries are inserted at a time.
const insertGroup = 64

// insertAll inserts a batch of entries. It first touches all of their buckets, so that the cache
// misses overlap.
func (x *index) insertAll(group []addition) {
	x.added += int64(len(group))
	for _, a := range group {
		x.sink ^= x.table.first(a.h)
	}
	for _, a := range group {
		x.table.insert(a.h, a.loc)
	}
}

// preload prefetches the buckets for the anchors in list, so that the cache misses overlap. The
// result is meaningless.
func (x *index) preload(list []anchor) (any uint32) {
	for _, a := range list {
		any ^= x.table.first(a.h)
	}
	return any
}

// addition is an entry that is about to be inserted.
type addition struct {
	h   uint64
	loc uint32
}

// learn adds sub-blocks to the index.
func (x *index) learn(list ...peaks) {
	var backing [insertGroup]addition
	group := backing[:0]
	for _, p := range list {
		for i, h := range p.of {
			if h == 0 {
				continue
			}
			if group = append(group, addition{h, x.location(p.volume, p.off+int64(i)*p.step)}); len(group) == insertGroup {
				x.insertAll(group)
				group = group[:0]
			}
		}
	}

	x.insertAll(group)
}

// volumesOf returns the volumes sorted by ID, so that work that spans several calls proceeds in a
// stable order.
func volumesOf(changes []VolumeChange) []*VolumeChange {
	vs := make([]*VolumeChange, len(changes))
	for i := range changes {
		vs[i] = &changes[i]
	}
	sort.Slice(vs, func(i, j int) bool { return string(vs[i].Volume.UUID[:]) < string(vs[j].Volume.UUID[:]) })
	return vs
}
