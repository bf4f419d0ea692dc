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

// index finds earlier content of a group by what it contains. The unit is the sub-block, a stretch of 256 to 4096 bytes
// of a volume at an address that is a multiple of its size: each has one entry of 4 bytes, its location and a tag, in
// the bucket that the fingerprint of its peak names. Nothing else is stored: what an entry says is checked against
// the volume, and an entry whose content has changed since is only a miss. Its memory follows what it knows, not the size
// of the volumes.
type index struct {
	*locations
	table   *table
	reached uint64 // locations below it fit into the table
	scanned map[ident.VolumeID]int64
	met     uint32 // means nothing: it keeps the loads of insertAll
}

// newIndex returns an empty index of at most limit bytes for volumes of so many bytes together.
func newIndex(limit, volumeBytes int64) *index {
	x := &index{locations: newLocations(subBlockFor(limit, volumeBytes)), table: newTable(), scanned: make(map[ident.VolumeID]int64)}
	x.allow(limit, volumeBytes)
	return x
}

// allow lets the index grow as newIndex does.
func (x *index) allow(limit, volumeBytes int64) {
	x.table.allow(min(limit, 4*entryBytes*(volumeBytes/int64(x.sub))))
	x.locations.allow(1 << (leastReach + x.table.most))
}

// fits reports whether the index can go on with volumes of so many bytes together.
func (x *index) fits(limit, volumeBytes int64) bool { return subBlockFor(limit, volumeBytes) <= x.sub }

// subBlockFor is the smallest sub-block of which an index of limit bytes has an entry for each of volumes of so many bytes together.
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

// location names the sub-block at off of volume v.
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

// insertAll inserts a group. The processor waits for its buckets at once, not for one after the other.
func (x *index) insertAll(group []addition) {
	for _, a := range group {
		x.met ^= x.table.first(a.h)
	}
	for _, a := range group {
		x.table.insert(a.h, a.loc)
	}
}

// meet loads what lookup will need for each of list: the processor waits for all of it at once. What it returns has no meaning.
func (x *index) meet(list []anchor) (any uint32) {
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

// learn makes sub-blocks known.
func (x *index) learn(list ...peaks) {
	var room [insertGroup]addition
	group := room[:0]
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

// volumesOf sorts volumes by ID, so that work that is spread over calls goes on in the same order.
func volumesOf(changes []VolumeChange) []*VolumeChange {
	vs := make([]*VolumeChange, len(changes))
	for i := range changes {
		vs[i] = &changes[i]
	}
	sort.Slice(vs, func(i, j int) bool { return string(vs[i].Volume.UUID[:]) < string(vs[j].Volume.UUID[:]) })
	return vs
}
