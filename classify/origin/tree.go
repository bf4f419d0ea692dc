package origin

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"slices"

	"github.com/weirstor/weir/classify"
	"github.com/weirstor/weir/classify/fs"
	"github.com/weirstor/weir/classify/fs/layout"
	"github.com/weirstor/weir/target"
)

// Size limits of a Tree. Files and runs beyond them are omitted, and Tree.Complete is then false. A
// run takes 32 bytes of memory and a file about 200.
const (
	maxFiles = 2 << 20
	maxRuns  = 8 << 20
)

// Tree is an index of a volume's files at one moment. It is immutable once built.
type Tree struct {
	// Complete is false if files or runs are missing because of a limit, damage or an incomplete
	// journal replay.
	Complete bool

	name    string
	systems []*system
	owned   []owned // sorted by off, not overlapping
	records []*File // sorted by the inode's offset on the volume
	regions *classify.Map
}

// system is one file system.
type system struct {
	location
	kind     string
	root     uint64
	files    map[uint64]*File
	replayed int // number of blocks replayed from the journal
}

// File is a file, directory or other named object.
type File struct {
	Number     uint64
	Generation uint64
	Type       fs.Type
	Size       int64
	Links      uint32
	ModifiedNs int64 // mtime in nanoseconds since the Unix epoch

	system *system
	digest uint64
	record target.Range // location of the inode on the volume
	names  []name
	layout uint64 // hash of the file's runs
}

// name is one entry of a directory.
type name struct {
	dir  uint64
	name string
}

// owned is a range of the volume that holds a file's content or its extent tree.
type owned struct {
	off, n int64
	file   int64 // offset in the content; -1 for blocks of its extent tree
	of     *File
}

// read builds a Tree for a volume of size bytes, calling fill to add the files of each file system.
// Errors come only from r and ctx; invalid structures are skipped.
func read(ctx context.Context, r fs.View, size int64, fill func(*Tree, layout.Found, *system) error) (*Tree, error) {
	regions, found, err := classify.ReadReplayed(r, size)
	if err != nil {
		return nil, err
	}
	return build(ctx, found, regions, fill)
}

// build is like read for file systems that were already found. If regions is nil, the Tree cannot
// look up offsets.
func build(ctx context.Context, found *layout.Layout, regions *classify.Map, fill func(*Tree, layout.Found, *system) error) (*Tree, error) {
	t := &Tree{Complete: true, name: found.Name(), regions: regions}
	locations, err := locationsOf(ctx, found)
	if err != nil {
		return nil, err
	}

	for i, s := range found.Systems {
		if err := fill(t, s, t.addSystem(s, locations[i])); err != nil {
			return nil, fmt.Errorf("%s %s: %w", s.Kind(), s.Label, err)
		}
	}

	slices.SortFunc(t.owned, func(a, b owned) int { return cmp.Compare(a.off, b.off) })
	t.owned = dropOverlaps(t.owned)
	slices.SortFunc(t.records, func(a, b *File) int { return cmp.Compare(a.record.Off, b.record.Off) })
	return t, nil
}

// dropOverlaps keeps only the first of overlapping runs. Runs overlap if files share blocks or the
// file system is damaged.
func dropOverlaps(runs []owned) []owned {
	out, end := runs[:0], int64(math.MinInt64)
	for _, o := range runs {
		if o.off < end {
			continue
		}
		out, end = append(out, o), o.off+o.n
	}
	return out
}

// FileSystem summarizes the volume's layout for the user. It returns "" if nothing was recognized.
func (t *Tree) FileSystem() string { return t.name }

// addSystem adds a file system without its files.
func (t *Tree) addSystem(found layout.Found, at location) *system {
	s := &system{
		location: at,
		kind:     found.Kind(),
		root:     found.Root(),
		files:    map[uint64]*File{},
		replayed: found.Replayed.Blocks,
	}
	t.Complete = t.Complete && found.Replayed.Cut == ""
	t.systems = append(t.systems, s)
	return s
}

// inodes visits inodes in the order of their numbers, until visit returns false.
type inodes = func(visit func(*fs.Inode) bool) error

func everyInode(*fs.Inode) bool { return true }

// addInodes adds the inodes from each that wanted accepts, and then reads their names from the
// directories among them.
func (t *Tree) addInodes(ctx context.Context, found layout.Found, s *system, each inodes, wanted func(*fs.Inode) bool) error {
	var dirs []*fs.Inode
	err := each(func(ino *fs.Inode) bool {
		if len(s.files) >= maxFiles {
			t.Complete = false
			return false
		}

		if found.Reserved(ino.Number) {
			return true
		}

		if !wanted(ino) {
			t.Complete = t.Complete && !ino.Partial
			return ctx.Err() == nil
		}

		s.files[ino.Number] = t.add(s, found, ino)
		if ino.Type == fs.Dir {
			dirs = append(dirs, ino)
		}
		return ctx.Err() == nil
	})
	if err := cmp.Or(err, ctx.Err()); err != nil {
		return err
	}

	for _, d := range dirs {
		if err := ctx.Err(); err != nil {
			return err
		}

		err := found.ReadDir(d, func(b []byte, child uint64) bool {
			if f := s.files[child]; f != nil && len(f.names) < 64 {
				f.names = append(f.names, name{d.Number, string(b)})
			}
			return true
		})
		if err != nil {
			return err
		}
	}

	return nil
}

// add records an inode and the ranges of the volume that it owns.
func (t *Tree) add(s *system, found layout.Found, ino *fs.Inode) *File {
	f := &File{
		Number:     ino.Number,
		Generation: ino.Generation,
		Type:       ino.Type,
		Size:       ino.Size,
		Links:      ino.Links,
		ModifiedNs: ino.Modified.UnixNano(),
		system:     s,
		digest:     ino.Digest,
		record:     ino.Record,
	}

	found.OnVolume(ino.Record.Off, 1, func(_, out, _ int64) { f.record.Off = out })
	t.records = append(t.records, f)
	t.Complete = t.Complete && !ino.Partial

	for _, r := range ino.Runs {
		f.layout = f.layout*31 + uint64(r.File)*7 + uint64(r.Off)*3 + uint64(r.Len)
		found.OnVolume(r.Off, r.Len, func(in, out, n int64) { t.own(owned{out, n, r.File + in - r.Off, f}) })
	}

	for _, n := range ino.Nodes {
		found.OnVolume(n.Off, n.Len, func(_, out, n int64) { t.own(owned{out, n, -1, f}) })
	}

	return f
}

func (t *Tree) own(o owned) {
	if len(t.owned) >= maxRuns {
		t.Complete = false
		return
	}
	t.owned = append(t.owned, o)
}
