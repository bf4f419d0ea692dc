package origin

import (
	"context"
	"errors"
	"math"
	"slices"

	"github.com/weirstor/weir/classify"
	"github.com/weirstor/weir/classify/fs"
	"github.com/weirstor/weir/classify/fs/layout"
	"github.com/weirstor/weir/target"
)

// ReadRanges returns a Tree with only the files that lie in the given ranges of a volume of size bytes. With first above 0
// it answers for the first so many parts of the ranges. It must not be compared.
//
// Where no file can lie, no inode is looked for. Owners are searched near their blocks. If one is not found there all inodes are read, but
// only directories and what was asked for take memory.
func ReadRanges(ctx context.Context, r fs.View, size int64, ranges []target.Range, first int) (*Tree, error) {
	asked := fs.Union(ranges)
	return read(ctx, r, size, func(t *Tree, found layout.Found, s *system) error {
		in := inSystem(found, ofKinds(t.regions, asked, holdsFiles))
		if len(in) == 0 {
			return nil
		}
		near, err := newFocus(found, in, first).search(ctx, t.regions, asked)
		if errors.Is(err, errNotNear) {
			f := newFocus(found, in, first)
			return t.addInodes(ctx, found, s, found.Inodes, func(ino *fs.Inode) bool { return f.takes(ino) || ino.Type == fs.Dir })
		}
		if err != nil {
			return err
		}
		return t.addInodes(ctx, found, s, near.each, everyInode)
	})
}

// focus is what is asked about one file system.
type focus struct {
	on layout.Found
	in fs.Ranges // by the file system's offsets

	first   int
	starts  []int64 // on the volume, of parts that were found
	horizon int64   // what begins beyond it on the volume is not among the first parts
}

func newFocus(on layout.Found, in fs.Ranges, first int) *focus {
	return &focus{on: on, in: in, first: first, horizon: math.MaxInt64}
}

// search goes through the asked ranges of the volume in growing steps, until the first parts are known.
func (f *focus) search(ctx context.Context, regions *classify.Map, asked fs.Ranges) (*search, error) {
	s := newSearch(f.on)
	take := func(ino *fs.Inode) {
		if !f.on.Reserved(ino.Number) && f.takes(ino) {
			s.keep(ino)
		}
	}
	for n := int64(nearBytes); len(asked) > 0 && asked[0].Off < f.horizon; n *= 4 {
		step := asked.Within(asked[0].Off, n)
		if err := f.on.InodesAt(inSystem(f.on, step), take); err != nil {
			return nil, err
		}
		if err := s.owners(ctx, inSystem(f.on, ofKinds(regions, step.Within(0, f.horizon), holdsContent)), take); err != nil {
			return nil, err
		}
		asked = asked.Without(step)
	}
	return s, s.paths(ctx)
}

// takes reports whether an inode is needed for the answer.
func (f *focus) takes(ino *fs.Inode) bool {
	start := int64(math.MaxInt64)
	for _, p := range append(blocksIn(f.in, ino), f.in.Within(ino.Record.Off, ino.Record.Len)...) {
		f.on.OnVolume(p.Off, p.Len, func(_, out, _ int64) { start = min(start, out) })
	}
	if start >= f.horizon {
		return false
	}
	if f.first == 0 {
		return true
	}
	if f.starts = append(f.starts, start); len(f.starts) > 2*f.first {
		slices.Sort(f.starts)
		if f.starts = slices.Compact(f.starts); len(f.starts) > f.first {
			f.starts, f.horizon = f.starts[:f.first], f.starts[f.first]+1 // the next one ends the last of them
		}
	}
	return true
}

// holdsContent reports whether blocks of a file may lie in a region.
func holdsContent(kind fs.Region) bool {
	return kind == fs.Unknown || kind == fs.Data || kind == fs.Directory || kind == fs.ExtentTree
}

// holdsFiles reports whether blocks of a file or its inode may lie in a region.
func holdsFiles(kind fs.Region) bool { return holdsContent(kind) || kind == fs.InodeTable }

// ofKinds returns the parts of ranges of the volume that lie in regions of the wanted kinds.
func ofKinds(regions *classify.Map, ranges fs.Ranges, wanted func(fs.Region) bool) fs.Ranges {
	var out []target.Range
	for _, r := range ranges {
		for off := r.Off; off < r.End(); {
			kind, end := regions.RegionAt(off)
			end = max(min(end, r.End()), off+1)
			if wanted(kind) {
				out = append(out, target.Range{Off: off, Len: end - off})
			}
			off = end
		}
	}
	return fs.Union(out)
}

// inSystem returns what a file system has of ranges of the volume, by its own offsets.
func inSystem(on layout.Found, ranges fs.Ranges) fs.Ranges {
	var own []target.Range
	on.OnVolume(0, on.Size(), func(in, out, n int64) {
		for _, r := range ranges.Within(out, n) {
			own = append(own, target.Range{Off: in + r.Off - out, Len: r.Len})
		}
	})
	return fs.Union(own)
}
