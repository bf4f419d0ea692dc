package origin

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"github.com/weirstor/weir/classify/fs"
	"github.com/weirstor/weir/classify/fs/layout"
	"github.com/weirstor/weir/target"
	"github.com/weirstor/weir/target/ranges"
)

// Moment is the content of a volume at one time.
type Moment struct {
	View fs.View
	Size int64
}

// ReadChanged builds two Trees for use with Compare only. They contain the files that differ
// between two states of a volume, and their ancestor directories. changed must list all ranges that
// differ. All inodes of a file system are read only if it is new or has moved, or if the owner of a
// changed block or the directory of a changed file is not found among the changed inodes or nearby.
func ReadChanged(ctx context.Context, old, new Moment, changed []ClassedRange) (before, after *Tree, err error) {
	was, err := layout.Find(old.View, old.Size, true, nil)
	if err != nil {
		return nil, nil, err
	}

	var list []target.Range
	for _, r := range changed {
		list = append(list, target.Range{Off: r.Off, Len: r.Len})
	}

	ranges := ranges.Union(list)
	earlier := map[fs.FileSystem]inodes{}
	for _, s := range was.Systems {
		earlier[s.FileSystem] = s.Inodes
	}

	after, err = read(ctx, new.View, new.Size, func(t *Tree, found layout.Found, s *system) error {
		each := found.Inodes
		if i := slices.IndexFunc(was.Systems, func(o layout.Found) bool { return sameSystem(o, found) }); i >= 0 {
			p := &pair{old: newSearch(was.Systems[i]), new: newSearch(found), differ: map[uint64]bool{}}
			err := p.search(ctx, ranges, ofKinds(t.regions, ranges, holdsContent))
			if err == nil {
				earlier[p.old.on.FileSystem], each = p.old.each, p.new.each
			} else if !errors.Is(err, errNotNear) {
				return err
			}
		}
		return t.addInodes(ctx, found, s, each, everyInode)
	})
	if err != nil {
		return nil, nil, err
	}

	before, err = build(ctx, was, nil, func(t *Tree, found layout.Found, s *system) error {
		return t.addInodes(ctx, found, s, earlier[found.FileSystem], everyInode)
	})
	return before, after, err
}

// sameSystem reports whether a and b are the same file system at the same location on the volume.
func sameSystem(a, b layout.Found) bool {
	pieces := func(s layout.Found) (runs []fs.Run) {
		s.OnVolume(0, s.Size(), func(in, out, n int64) { runs = append(runs, fs.Run{File: in, Off: out, Len: n}) })
		return runs
	}
	idA, _ := identity(a.FileSystem)
	idB, _ := identity(b.FileSystem)
	return a.Label == b.Label && a.Kind() == b.Kind() && idA == idB && slices.Equal(pieces(a), pieces(b))
}

// pair searches one file system at two moments.
type pair struct {
	old, new *search
	differ   map[uint64]bool // numbers of the inodes that differ between the two
}

// search collects the inodes that differ, the owners of changed content, and their ancestor
// directories, for both moments. The ranges are in volume offsets.
func (p *pair) search(ctx context.Context, changed, content ranges.Set) error {
	if err := p.compareInodes(inSystem(p.new.on, changed)); err != nil {
		return err
	}
	if err := p.new.owners(ctx, inSystem(p.new.on, content), p.new.keep); err != nil {
		return err
	}
	if err := p.new.paths(ctx); err != nil {
		return err
	}
	if err := p.copyUnchanged(p.new, p.old); err != nil {
		return err
	}
	if err := p.old.paths(ctx); err != nil {
		return err
	}
	return p.copyUnchanged(p.old, p.new)
}

// compareInodes collects the inodes that differ. An inode can change even though its bytes on the
// volume do not: the change may be in the journal, or its inode table may have been allocated or
// freed (XFS does not write the inodes of a table that it frees).
func (p *pair) compareInodes(changed ranges.Set) error {
	oldTables, errOld := p.old.on.Tables()
	newTables, errNew := p.new.on.Tables()
	if err := cmp.Or(errOld, errNew); err != nil {
		return err
	}

	changed = ranges.Union(changed, p.old.on.Replayed.Over, p.new.on.Replayed.Over, oldTables.Without(newTables), newTables.Without(oldTables))
	was, room := map[uint64]*fs.Inode{}, fs.NewReadBudget(maxFiles)
	errOld = p.old.on.InodesAt(changed, func(ino *fs.Inode) {
		if room.Use(1) {
			was[ino.Number] = ino
		}
	})

	errNew = p.new.on.InodesAt(changed, func(ino *fs.Inode) {
		if o := was[ino.Number]; o != nil && o.Digest == ino.Digest && slices.Equal(o.Runs, ino.Runs) {
			delete(was, ino.Number)
		} else if room.Use(1) {
			p.differ[ino.Number] = true
			p.new.keep(ino)
		}
	})

	if !room.Use(0) {
		return errNotNear
	}

	for number, ino := range was {
		p.differ[number] = true
		p.old.keep(ino)
	}

	return cmp.Or(errOld, errNew)
}

// copyUnchanged adds the unchanged inodes that one search has collected to the other search.
// Otherwise Compare would report them as created or deleted.
func (p *pair) copyUnchanged(from, to *search) error {
	for number := range from.inodes {
		if p.differ[number] || to.inodes[number] != nil {
			continue
		}
		ino, err := to.on.Inode(number)
		if err != nil {
			return err
		}
		to.keep(ino)
	}
	return nil
}
