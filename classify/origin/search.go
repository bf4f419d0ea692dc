package origin

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"

	"github.com/weirstor/weir/classify/fs"
	"github.com/weirstor/weir/classify/fs/layout"
	"github.com/weirstor/weir/target"
	"github.com/weirstor/weir/target/ranges"
)

const (
	nearBytes   = 4 << 20 // size of the range that one scan of nearby inodes must resolve
	searchSteps = 1 << 18 // no new scan starts after this many inodes were visited
)

// errNotNear means that a search has failed and the caller must read all inodes instead.
var errNotNear = errors.New("not found nearby")

// search finds the owners of ranges, and their paths, without reading all inodes. It uses file
// system offsets.
type search struct {
	on      layout.Found
	inodes  map[uint64]*fs.Inode // the inodes found so far, and their ancestor directories
	unnamed map[uint64]bool      // those whose parent directory has not been found yet
	fuel    *fs.ReadBudget
}

func newSearch(on layout.Found) *search {
	return &search{
		on:      on,
		inodes:  map[uint64]*fs.Inode{},
		unnamed: map[uint64]bool{},
		fuel:    fs.NewReadBudget(searchSteps),
	}
}

func (s *search) keep(ino *fs.Inode) {
	if ino == nil || s.inodes[ino.Number] != nil || s.on.Reserved(ino.Number) {
		return
	}
	s.inodes[ino.Number] = ino
	if ino.Number != s.on.Root() && ino.Links > 0 {
		s.unnamed[ino.Number] = true
	}
}

// near visits the inodes near off until visit returns true. It returns errNotNear if that does not
// happen.
func (s *search) near(ctx context.Context, off int64, visit func(*fs.Inode) (done bool)) error {
	if !s.fuel.Use(1) {
		return errNotNear
	}

	done := false
	err := s.on.InodesNear(off, func(ino *fs.Inode) bool {
		s.fuel.Use(1)
		done = visit(ino)
		return !done && ctx.Err() == nil
	})
	if err := cmp.Or(err, ctx.Err()); err != nil || done {
		return err
	}
	return errNotNear
}

// owners calls found for the inodes that own blocks in the ranges. Blocks of inodes in s.inodes are
// not searched for.
func (s *search) owners(ctx context.Context, left ranges.Set, found func(*fs.Inode)) error {
	left, err := s.unexplained(left)
	for err == nil && len(left) > 0 {
		var owned []target.Range
		wanted := left.Within(left[0].Off, nearBytes)
		err = s.near(ctx, left[0].Off, func(ino *fs.Inode) bool {
			if own := blocksIn(left, ino); len(own) > 0 {
				owned, wanted = append(owned, own...), wanted.Without(own)
				found(ino)
			}
			return len(wanted) == 0
		})
		left = left.Without(ranges.Union(owned))
	}

	return err
}

// unexplained returns the ranges without free space, inode tables and the blocks of the inodes in
// s.inodes.
func (s *search) unexplained(in ranges.Set) (ranges.Set, error) {
	known, err := s.on.Tables()
	if err != nil {
		return nil, err
	}

	for _, ino := range s.inodes {
		known = append(known, blocksIn(in, ino)...)
	}

	if in = in.Without(ranges.Union(known)); len(in) == 0 {
		return nil, nil
	}

	free, err := s.on.Free(in)
	return in.Without(free), err
}

// blocksIn returns the parts of the ranges that hold an inode's content or extent tree.
func blocksIn(in ranges.Set, ino *fs.Inode) ranges.Set {
	var out []target.Range
	for _, r := range ino.Runs {
		out = append(out, in.Within(r.Off, r.Len)...)
	}
	for _, n := range ino.Nodes {
		out = append(out, in.Within(n.Off, n.Len)...)
	}
	return ranges.Union(out)
}

// paths collects directories until every inode has a path to the root. It goes up one level at a
// time, so that a directory is not read again for each of its entries.
func (s *search) paths(ctx context.Context) error {
	for _, ino := range s.inodes {
		if err := ctx.Err(); err != nil {
			return err
		}
		if err := s.readDir(ino); err != nil {
			return err
		}
	}

	for len(s.unnamed) > 0 {
		nameless := slices.Sorted(maps.Keys(s.unnamed))
		for _, number := range nameless {
			if err := ctx.Err(); err != nil {
				return err
			}
			if err := s.findDir(ctx, s.inodes[number]); err != nil {
				return err
			}
		}
	}

	return nil
}

// findDir collects a parent directory of ino, unless one is already known.
func (s *search) findDir(ctx context.Context, ino *fs.Inode) error {
	if !s.unnamed[ino.Number] {
		return nil
	}

	number, err := s.on.Parent(ino)
	switch {
	case err != nil:
		return err
	case number == 0:
		notFound := s.near(ctx, ino.Record.Off, func(dir *fs.Inode) bool {
			err = s.readDir(dir)
			return err != nil || !s.unnamed[ino.Number]
		})
		return cmp.Or(err, notFound)
	case s.on.Reserved(number): // a reserved directory holds no user files
		delete(s.unnamed, ino.Number)
		return nil
	}

	dir, err := s.on.Inode(number)
	if err == nil && dir != nil {
		err = s.readDir(dir)
	}
	if err == nil && s.unnamed[ino.Number] {
		return errNotNear
	}
	return err
}

// readDir collects dir if it is the parent directory of an inode in s.unnamed.
func (s *search) readDir(dir *fs.Inode) error {
	before := len(s.unnamed)
	if dir.Type != fs.Dir || before == 0 {
		return nil
	}

	err := s.on.ReadDir(dir, func(_ []byte, child uint64) bool {
		delete(s.unnamed, child)
		return len(s.unnamed) > 0
	})

	if len(s.unnamed) < before {
		s.keep(dir)
	}
	return err
}

// each visits the collected inodes in order of inode number, like fs.FileSystem.Inodes.
func (s *search) each(visit func(*fs.Inode) bool) error {
	for _, number := range slices.Sorted(maps.Keys(s.inodes)) {
		if !visit(s.inodes[number]) {
			break
		}
	}
	return nil
}
