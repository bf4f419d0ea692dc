package codec

import (
	"context"
	"slices"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/intercept/leaf"
)

// The index of a large volume has one entry for each 4 KiB, and misses most copies that are
// shorter, such as the pages in a database's journal. A second index therefore covers the areas
// that change, with sub-blocks of minSubBlock. It gets the new content of each epoch, and the old
// content around scattered changes. It is not saved.
const (
	recentBytes    = 8 << 20   // its size, which is enough for 512 MiB of content
	recentShare    = 8         // it takes at most this part of the limit of the main index
	recentEpochMax = 128 << 20 // a larger epoch does not use it, because it would displace everything else

	areaBytes   = 256 << 10 // the unit in which old content is added
	areaChanges = 2         // separate extents from which an area counts as changing
	areaFactor  = 4         // an epoch reads at most this many times its own size
	areaRenewal = 16        // a full index gets further areas once hosts have written this many times its content
)

// recentIndex is the fine index of the areas that change.
type recentIndex struct {
	*index
	areas    map[area]bool // those whose old content was added
	areasMax int
	written  int64 // bytes of epochs since areas was last emptied
}

type area struct {
	volume ident.VolumeID
	off    int64
}

// newRecentIndex returns an empty recentIndex. The arguments are those of the main index.
func newRecentIndex(limit, volumeBytes int64) *recentIndex {
	limit = min(recentBytes, limit/recentShare)
	return &recentIndex{
		index:    newIndexOf(minSubBlock, limit, volumeBytes),
		areas:    map[area]bool{},
		areasMax: int(limit / entryBytes * minSubBlock / areaBytes / 2),
	}
}

// usesRecent reports whether the epoch searches and extends the recentIndex.
func (ep *epoch) usesRecent() bool {
	e := ep.enc
	return e.index != nil && e.index.recent != nil && !e.effort.hurried() && !e.effort.Bulk && ep.written <= recentEpochMax
}

// indexChangedAreas adds the old content around the epoch's scattered changes to the recentIndex.
// The only errors are those of ctx.
func (ep *epoch) indexChangedAreas(ctx context.Context) error {
	if !ep.usesRecent() {
		return nil
	}

	r := ep.enc.index.recent
	if r.written += ep.written; r.written >= areaRenewal*areaBytes*int64(r.areasMax) {
		r.written = 0
		clear(r.areas)
	}

	left := min(int(areaFactor*ep.written/areaBytes), r.areasMax-len(r.areas))
	var buf []byte
	for i := range ep.changes {
		c := &ep.changes[i]
		if !ep.looksDeep(c) {
			continue
		}

		for _, off := range changingAreas(c.Extents) {
			if a := (area{c.Volume, off}); left > 0 && !r.areas[a] && ctx.Err() == nil {
				r.areas[a], left = true, left-1
				buf = slices.Grow(buf[:0], areaBytes)[:areaBytes]
				readAvailable(c.Old, buf, off)
				r.learn(peaksOf(c.Volume, off, buf, minSubBlock, 1))
			}
		}
	}

	return ctx.Err()
}

// changingAreas returns the offsets of the areas in which at least areaChanges of the extents begin
// after a gap.
func changingAreas(xs []Extent) (offsets []int64) {
	at, count, end := int64(-1), 0, int64(-1)
	for _, x := range xs {
		if !x.Zero && x.Off != end {
			if off := x.Off / areaBytes * areaBytes; off != at {
				at, count = off, 0
			}
			if count++; count == areaChanges {
				offsets = append(offsets, at)
			}
		}
		end = x.Off + x.Len
	}

	return offsets
}

// readAvailable reads whole blocks of old content. Those that are unknown or unreadable become
// zeroes, which are not indexed.
func readAvailable(v View, p []byte, off int64) {
	partial, ok := v.(Partial)
	if !ok {
		if v.ReadAt(p, off) != nil {
			clear(p)
		}
		return
	}
	clear(p)
	_ = readKnown(partial, p, off, slices.Repeat([]leaf.Leaf{leaf.Bad}, len(p)/blockSize)) // what was read is still useful
}
