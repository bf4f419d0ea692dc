package vfstest

import (
	"io/fs"
	"iter"
	"maps"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"
)

// dirMove is the renaming of a directory. It is atomic, and such renamings reach the disk in order.
type dirMove struct{ from, to string }

// MkdirAll implements FS. It cannot be made to fail.
func (m *Mem) MkdirAll(dir string) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	for dir = filepath.Clean(dir); dir != filepath.Dir(dir); dir = filepath.Dir(dir) {
		m.dirs[dir] = true
	}
	return nil
}

// entries returns the names in dir. m.mu must be held.
func (m *Mem) entries(dir string) []string {
	prefix, found := filepath.Clean(dir)+"/", make(map[string]bool)
	for _, names := range []iter.Seq[string]{maps.Keys(m.names), maps.Keys(m.dirs)} {
		for name := range names {
			if rest, inside := strings.CutPrefix(name, prefix); inside {
				first, _, _ := strings.Cut(rest, "/")
				found[first] = true
			}
		}
	}
	return slices.Collect(maps.Keys(found))
}

// isDir reports whether dir is a directory. m.mu must be held.
func (m *Mem) isDir(dir string) bool { return m.dirs[filepath.Clean(dir)] || len(m.entries(dir)) > 0 }

// Stat implements FS.
func (m *Mem) Stat(name string) (fs.FileInfo, error) {
	m.mu.Lock()
	defer m.mu.Unlock()

	switch f := m.names[name]; {
	case m.off:
		return nil, ErrPowerLost
	case f != nil && m.links[name] != "":
		return memInfo{name: name, mode: fs.ModeSymlink}, nil
	case f != nil:
		return memInfo{name: name, size: int64(len(f.cache))}, nil
	case m.isDir(name):
		return memInfo{name: name, mode: fs.ModeDir}, nil
	}

	return nil, &fs.PathError{Op: "stat", Path: name, Err: fs.ErrNotExist}
}

type memInfo struct {
	name string
	size int64
	mode fs.FileMode
}

func (i memInfo) Name() string       { return filepath.Base(i.name) }
func (i memInfo) Size() int64        { return i.size }
func (i memInfo) Mode() fs.FileMode  { return i.mode }
func (i memInfo) ModTime() time.Time { return time.Time{} }
func (i memInfo) IsDir() bool        { return i.mode.IsDir() }
func (i memInfo) Sys() any           { return nil }

// removeDir implements Remove for a directory. m.mu must be held.
func (m *Mem) removeDir(dir string) error {
	switch {
	case len(m.entries(dir)) > 0:
		return &fs.PathError{Op: "remove", Path: dir, Err: syscall.ENOTEMPTY}
	case !m.isDir(dir):
		return &fs.PathError{Op: "remove", Path: dir, Err: fs.ErrNotExist}
	}
	delete(m.dirs, filepath.Clean(dir))
	return nil
}

// renameDir implements Rename for a directory. m.mu must be held.
func (m *Mem) renameDir(from, to string) error {
	from, to = filepath.Clean(from), filepath.Clean(to)
	switch {
	case !m.isDir(from):
		return &fs.PathError{Op: "rename", Path: from, Err: fs.ErrNotExist}
	case m.isDir(to) || m.names[to] != nil:
		return &fs.PathError{Op: "rename", Path: to, Err: fs.ErrExist}
	}

	moveTree(m.names, from, to)
	moveTree(m.durable, from, to)
	moveTree(m.dirs, from, to)
	moveTree(m.links, from, to)
	m.moves = append(m.moves, dirMove{from, to})
	return nil
}

// moveTree replaces the entries at and below to with those at and below from.
func moveTree[V any](entries map[string]V, from, to string) {
	maps.DeleteFunc(entries, func(name string, _ V) bool { return strings.HasPrefix(name+"/", to+"/") })
	for _, name := range slices.Collect(maps.Keys(entries)) {
		if rest, below := strings.CutPrefix(name+"/", from+"/"); below {
			entries[filepath.Join(to, rest)] = entries[name]
			delete(entries, name)
		}
	}
}

// syncMoves makes the renamings into dir durable, and all earlier ones. m.mu must be held.
func (m *Mem) syncMoves(dir string) {
	for i, move := range slices.Backward(m.moves) {
		if filepath.Dir(move.to) == dir {
			m.moves = m.moves[i+1:]
			return
		}
	}
}

// syncedWith reports whether a sync of dir makes the entry name durable, because it is in dir or in
// a subdirectory that was removed. m.mu must be held.
func (m *Mem) syncedWith(name, dir string) bool {
	rest, below := strings.CutPrefix(name, dir+"/")
	first, _, _ := strings.Cut(rest, "/")
	return filepath.Dir(name) == dir || below && !m.isDir(dir+"/"+first)
}
