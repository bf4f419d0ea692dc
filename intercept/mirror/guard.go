package mirror

import (
	"bytes"
	"path/filepath"
	"slices"
	"sync"

	"github.com/zeebo/xxh3"

	"github.com/weirstor/weir/intercept/durable"
)

// Guard says how the secondary's version of a path is protected from a resync. It is for losses
// that no checksum reveals.
type Guard int

// The guards. A path is missing if the primary lacks it, and this FS has not removed it.
const (
	Unguarded Guard = iota
	// KeepIfMissing is for large data, which is set aside with Link.Keep.
	KeepIfMissing
	// SaveIfMissing is for a small file that has a checksum.
	SaveIfMissing
	// SaveIfDifferent is for a small file without one. Either version may be the right one, unless
	// the primary's extends the other.
	SaveIfDifferent
	// RestoreIfChanged is SaveIfDifferent for a file that only this FS may change, and only by a
	// rename. If the secondary has the content that this FS has found or written, the primary's
	// file is repaired.
	RestoreIfChanged
)

const (
	hashedBytesMax = 1 << 20  // of a file whose content the FS remembers
	savedBytesMax  = 64 << 20 // of a small file
)

// ownChanges records what an FS has done to the guarded paths since it was enabled.
type ownChanges struct {
	removed sync.Map // the set of paths
	hashes  sync.Map // by path, the hash of the content that the file should have
}

func (f *FS) guard(rel string) Guard {
	if f.opt.Guard == nil {
		return Unguarded
	}
	return f.opt.Guard(rel)
}

// noteRemoved records that this FS has removed rel, so that its absence is not taken for a loss.
func (f *FS) noteRemoved(rel string) {
	if f.guard(rel) != Unguarded {
		f.own.hashes.Delete(rel)
		f.own.removed.Store(rel, true)
	}
}

// noteContent records that rel exists. If its guard compares versions, it also records the present
// content as the right one.
func (f *FS) noteContent(rel string) {
	f.own.removed.Delete(rel)
	if f.guard(rel) >= SaveIfDifferent {
		f.own.hashes.Store(rel, xxh3.Hash(f.readSmall(rel, hashedBytesMax)))
	}
}

// hasRemoved reports whether this FS has removed or renamed rel, or a directory above it.
func (f *FS) hasRemoved(rel string) bool {
	_, removed := f.own.removed.Load(rel)
	if removed {
		return true
	}
	return rel != "." && f.hasRemoved(filepath.Dir(rel))
}

// readSmall returns the content of a local file, or nil if it is unreadable or longer than limit.
func (f *FS) readSmall(rel string, limit int64) []byte {
	info, err := f.local.Stat(f.scope.join(rel))
	if err != nil || !info.Mode().IsRegular() || info.Size() > limit {
		return nil
	}
	return readRange(f.local, f.scope.join(rel), 0, info.Size())
}

// Rescue applies Options.Guard to all paths of the secondary. It passes the small files to save,
// and returns the paths for Keep. It must be called before Resync.
func (l *Link) Rescue(save func(rel string, content []byte) error) (keep []string, err error) {
	all, err := l.list(l.slowTimeout())
	if err != nil {
		return nil, err
	}

	here := kinds(all.local)
	for _, remote := range all.remote {
		guard := l.fs.guard(remote.rel)
		absent := here[remote.rel] == 0
		switch {
		case guard == Unguarded:
		// The resync may replace or remove the path.
		case absent && l.fs.hasRemoved(remote.rel):
		// The removal was intended, and the secondary has only missed it.
		case !absent && guard < SaveIfDifferent:
		// These guards protect only a path that is missing.
		case guard == KeepIfMissing:
			// The data is too large to pass to save, so it stays on the secondary.
			keep = append(keep, remote.rel)
		case remote.kind == kindFile:
			// A small file is missing, or may differ.
			if err := l.rescueFile(remote.rel, guard, save); err != nil {
				return nil, err
			}
		}
	}

	return keep, nil
}

// rescueFile preserves the secondary's version of a small file, unless the primary's has all of its
// content.
func (l *Link) rescueFile(rel string, guard Guard, save func(rel string, content []byte) error) error {
	if more, err := l.holdsMore(rel); !more {
		return err
	}

	// If the primary's version extends the secondary's, the secondary is merely behind.
	theirs, err := l.readSmall(rel)
	if err != nil || bytes.HasPrefix(l.fs.readSmall(rel, savedBytesMax), theirs) {
		return err
	}

	// If the secondary's version is known to be the right one, it replaces the primary's. Otherwise
	// either may be right, so a copy is saved before the resync overwrites it.
	if guard == RestoreIfChanged {
		if restored, err := l.fs.restore(rel, theirs); restored || err != nil {
			return err
		}
	}
	return save(rel, theirs)
}

// readSmall returns the content of the secondary's file.
func (l *Link) readSmall(rel string) ([]byte, error) {
	handle := l.lastHandle.Add(1)
	if _, err := l.call(message{op: opOpen, handle: handle, payload: []byte(rel)}, l.slowTimeout()); err != nil {
		return nil, err
	}
	defer l.lanes[logLane].put(message{op: opClose, handle: handle})

	size, err := l.call(message{op: opSize, handle: handle}, l.slowTimeout())
	if err != nil {
		return nil, err
	}

	content := make([]byte, min(size.n, savedBytesMax))
	off := int64(0)
	for part := range slices.Chunk(content, ReadMax) {
		if !l.read(rel, part, off) {
			return nil, l.Err()
		}
		off += int64(len(part))
	}

	return content, nil
}

// restore replaces a local file with content, if that is what the file should have.
func (f *FS) restore(rel string, content []byte) (bool, error) {
	// The lock keeps a rename from changing the file between the comparison and the repair.
	defer f.names.exclusive(rel).unlock()
	if want, _ := f.own.hashes.Load(rel); want != xxh3.Hash(content) {
		return false, nil
	}

	files := durable.On(f.local)
	name := f.scope.join(rel)
	if err := files.MkdirAll(filepath.Dir(name)); err != nil {
		return false, err
	}
	if err := files.Replace(name, content); err != nil {
		return false, err
	}

	if f.opt.Repaired != nil {
		f.opt.Repaired(rel)
	}
	return true, nil
}

// LostFile returns the path of a file that is open and no longer has a name, although this FS has
// not removed it, or "" if there is none.
func (f *FS) LostFile() string {
	var open []*node
	f.tree.visit(func(n *node) {
		if n.refs > 0 {
			open = append(open, n)
		}
	})

	// A file that this FS has removed has no path to lock. For any other, the lock keeps a
	// concurrent rename from looking like a loss.
	for _, n := range open {
		rel, lock := f.lockPath(n)
		if lock == nil {
			continue
		}

		exists := f.exists(rel)
		lock.unlock()
		if !exists {
			return f.scope.join(rel)
		}
	}

	return ""
}
