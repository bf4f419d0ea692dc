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
	"github.com/weirstor/weir/target/ranges"
)

// ReadRanges returns a Tree with only the files in the given ranges of a volume of size bytes. If
// first is positive, the Tree is valid only for that many parts (see Tree.SplitByOrigin) at the
// start of the ranges. It must not be passed to Compare.
//
// Regions that cannot hold files are skipped, and the owner of a block is first searched for among
// nearby inodes. If that fails, all inodes are read, but only directories and the requested files
// are kept in memory.
func ReadRanges(ctx context.Context, r fs.View, size int64, places []target.Range, first int) (*Tree, error) {
	asked := ranges.Union(places)
	return read(ctx, r, size, func(t *Tree, found layout.Found, s *system) error {
		in := inSystem(found, ofKinds(t.regions, asked, holdsFiles))
		if len(in) == 0 {
			return nil
		}

		near, err := newFocus(found, in, first).search(ctx, t.regions, asked)
		if errors.Is(err, errNotNear) {
			f := newFocus(found, in, first)
			return t.addInodes(ctx, found, s, found.Inodes, func(ino *fs.Inode) bool { return f.needs(ino) || ino.Type == fs.Dir })
		}

		if err != nil {
			return err
		}
		return t.addInodes(ctx, found, s, near.each, everyInode)
	})
}

// focus holds the ranges that ReadRanges must resolve in one file system.
type focus struct {
	on layout.Found
	in ranges.Set // in file system offsets

	first   int
	starts  []int64 // volume offsets of the parts found so far
	horizon int64   // parts that start at or after this volume offset are not needed
}

func newFocus(on layout.Found, in ranges.Set, first int) *focus {
	return &focus{on: on, in: in, first: first, horizon: math.MaxInt64}
}

// search resolves the requested ranges of the volume in steps of growing size, until it has found
// the first f.first parts.
func (f *focus) search(ctx context.Context, regions *classify.Map, asked ranges.Set) (*search, error) {
	s := newSearch(f.on)
	take := func(ino *fs.Inode) {
		if !f.on.Reserved(ino.Number) && f.needs(ino) {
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

// needs reports whether an inode is needed for the result, and lowers the horizon once enough parts
// are known.
func (f *focus) needs(ino *fs.Inode) bool {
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
			f.starts, f.horizon = f.starts[:f.first], f.starts[f.first]+1 // keep the next part, which ends the last one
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
func ofKinds(regions *classify.Map, places ranges.Set, wanted func(fs.Region) bool) ranges.Set {
	var out []target.Range
	for _, r := range places {
		for off := r.Off; off < r.End(); {
			kind, end := regions.RegionAt(off)
			end = max(min(end, r.End()), off+1)
			if wanted(kind) {
				out = append(out, target.Range{Off: off, Len: end - off})
			}
			off = end
		}
	}

	return ranges.Union(out)
}

// inSystem returns the parts of the volume's ranges that lie in a file system, converted to file
// system offsets.
func inSystem(on layout.Found, places ranges.Set) ranges.Set {
	var own []target.Range
	on.OnVolume(0, on.Size(), func(in, out, n int64) {
		for _, r := range places.Within(out, n) {
			own = append(own, target.Range{Off: in + r.Off - out, Len: r.Len})
		}
	})
	return ranges.Union(own)
}
