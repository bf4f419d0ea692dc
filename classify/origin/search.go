package origin

import (
	"cmp"
	"context"
	"slices"

	"github.com/weirstor/weir/classify/fs"
)

const (
	nearBytes  = 4 << 20 // the longest range whose owners are searched near it
	nearInodes = 1 << 15 // bounds how far a search climbs
)

// search looks for the owners of a short range, and for their paths.
type search struct {
	*focus
	locator fs.Locator
	inodes  map[uint64]*fs.Inode // owners, and directories on the way to them
	names   map[uint64]name      // of those that have one so far; the root's is empty
}

// readNear adds the owners of what is asked for, if all of it has owners whose inodes and directories lie near it.
func (t *Tree) readNear(ctx context.Context, f *focus, s *system) (done bool, err error) {
	locator, ok := f.on.FileSystem.(fs.Locator)
	if last := f.spans[len(f.spans)-1]; !ok || last.Off+last.Len-f.spans[0].Off > nearBytes {
		return false, nil
	}
	k := &search{focus: f, locator: locator, inodes: map[uint64]*fs.Inode{}, names: map[uint64]name{}}
	if done, err = k.run(ctx); !done || err != nil {
		return false, err
	}
	for number, ino := range k.inodes {
		s.files[number] = t.add(s, f.on, ino)
		if number != s.root {
			s.files[number].names = []name{k.names[number]}
		}
	}
	return true, nil
}

func (k *search) run(ctx context.Context) (done bool, failed error) {
	var covered []fs.Span
	var unread []*fs.Inode // directories that came by
	err := k.locator.InodesNear(k.spans[0].Off, func(ino *fs.Inode) bool {
		if k.on.Reserved(ino.Number) {
			return true
		}
		before := len(covered)
		if k.parts(ino, func(p fs.Span) { covered = append(covered, p) }); len(covered) > before {
			k.inodes[ino.Number], covered = ino, union(covered)
			failed = k.climb(ino)
		}
		if ino.Type == fs.Dir {
			unread = append(unread, ino)
		}
		if slices.Equal(covered, k.spans) {
			for ; len(unread) > 0 && !k.named() && failed == nil; unread = unread[:len(unread)-1] {
				failed = k.readDir(unread[len(unread)-1])
			}
			done = k.named()
		}
		return !done && failed == nil && ctx.Err() == nil
	})
	return done, cmp.Or(err, failed, ctx.Err())
}

// named reports whether all inodes have a name.
func (k *search) named() bool { return len(k.names) == len(k.inodes) }

// readDir names the inodes that are in a directory; if there are some, it finds the way to the directory too.
func (k *search) readDir(dir *fs.Inode) error {
	before := len(k.names)
	err := k.on.ReadDir(dir, func(b []byte, child uint64) bool {
		if _, has := k.names[child]; !has && k.inodes[child] != nil {
			k.names[child] = name{dir.Number, string(b)}
		}
		return !k.named()
	})
	if err != nil || len(k.names) == before || k.inodes[dir.Number] != nil {
		return err
	}
	k.inodes[dir.Number] = dir
	return k.climb(dir)
}

// climb names a directory and those above it. It ends at one that is known, so also where directories contain each other.
func (k *search) climb(dir *fs.Inode) error {
	if dir.Number == k.on.Root() {
		k.names[dir.Number] = name{}
		return nil
	}
	if dir.Type != fs.Dir || len(k.inodes) > nearInodes {
		return nil
	}
	number, err := k.locator.Parent(dir)
	if err != nil {
		return err
	}
	parent, err := k.on.Inode(number)
	if err != nil || parent == nil {
		return err
	}
	return k.readDir(parent)
}
