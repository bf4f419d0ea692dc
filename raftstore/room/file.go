package room

import (
	"io"
	"io/fs"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// gated is a file opened through an FS. Its writes wait for free space.
type gated struct {
	fs *FS
	f  vfs.File
}

var _ vfs.File = (*gated)(nil)

// write writes all of p, retrying while the disk is full. at writes the remainder p after the first n bytes have been
// written.
func (g *gated) write(p []byte, at func(p []byte, n int) (int, error)) (int, error) {
	n := 0
	done, err := g.fs.do(func() error {
		k, err := at(p[n:], n)
		n += k
		return err
	})
	if !done {
		return len(p), nil
	}
	return n, err
}

// Write implements vfs.File.
func (g *gated) Write(p []byte) (int, error) {
	return g.write(p, func(p []byte, _ int) (int, error) { return g.f.Write(p) })
}

// WriteAt implements vfs.File.
func (g *gated) WriteAt(p []byte, off int64) (int, error) {
	return g.write(p, func(p []byte, n int) (int, error) { return g.f.WriteAt(p, off+int64(n)) })
}

// Preallocate implements vfs.File. It ignores a full disk instead of waiting, because the space may never be used.
func (g *gated) Preallocate(off, n int64) error {
	_, err := g.fs.try(func() error { return g.f.Preallocate(off, n) })
	if IsFull(err) {
		return nil
	}
	return err
}

// Sync implements vfs.File.
func (g *gated) Sync() error {
	_, err := g.fs.try(g.f.Sync)
	return err
}

// SyncData implements vfs.File.
func (g *gated) SyncData() error {
	_, err := g.fs.try(g.f.SyncData)
	return err
}

// SyncTo implements vfs.File.
func (g *gated) SyncTo(n int64) (full bool, err error) {
	_, err = g.fs.try(func() (err error) {
		full, err = g.f.SyncTo(n)
		return err
	})
	return full, err
}

// try runs op once, unless the FS is frozen. It reports whether op ran.
func (f *FS) try(op func() error) (bool, error) {
	f.gate.RLock()
	defer f.gate.RUnlock()
	if f.Frozen() {
		return false, nil
	}
	return true, op()
}

// Close implements vfs.File.
func (g *gated) Close() error { return g.f.Close() }

// Read implements vfs.File.
func (g *gated) Read(p []byte) (int, error) { return g.f.Read(p) }

// ReadAt implements vfs.File.
func (g *gated) ReadAt(p []byte, off int64) (int, error) { return g.f.ReadAt(p, off) }

// Prefetch implements vfs.File.
func (g *gated) Prefetch(off, n int64) error { return g.f.Prefetch(off, n) }

// Stat implements vfs.File.
func (g *gated) Stat() (vfs.FileInfo, error) { return g.f.Stat() }

// Fd implements vfs.File. Callers must not write through the descriptor, because that would bypass the gate.
func (g *gated) Fd() uintptr { return g.f.Fd() }

// nowhere is a file created after the FS was frozen. It discards writes and is always empty.
type nowhere struct{}

var _ vfs.File = nowhere{}

// Write implements vfs.File.
func (nowhere) Write(p []byte) (int, error) { return len(p), nil }

// WriteAt implements vfs.File.
func (nowhere) WriteAt(p []byte, _ int64) (int, error) { return len(p), nil }

// Read implements vfs.File.
func (nowhere) Read([]byte) (int, error) { return 0, io.EOF }

// ReadAt implements vfs.File.
func (nowhere) ReadAt([]byte, int64) (int, error) { return 0, io.EOF }

// Preallocate implements vfs.File.
func (nowhere) Preallocate(int64, int64) error { return nil }

// Sync implements vfs.File.
func (nowhere) Sync() error { return nil }

// SyncData implements vfs.File.
func (nowhere) SyncData() error { return nil }

// SyncTo implements vfs.File.
func (nowhere) SyncTo(int64) (bool, error) { return false, nil }

// Prefetch implements vfs.File.
func (nowhere) Prefetch(int64, int64) error { return nil }

// Stat implements vfs.File.
func (nowhere) Stat() (vfs.FileInfo, error) { return emptiness{}, nil }

// Fd implements vfs.File.
func (nowhere) Fd() uintptr { return vfs.InvalidFd }

// Close implements vfs.File.
func (nowhere) Close() error { return nil }

// emptiness is the FileInfo of a nowhere file.
type emptiness struct{}

// Name implements fs.FileInfo.
func (emptiness) Name() string { return "" }

// Size implements fs.FileInfo.
func (emptiness) Size() int64 { return 0 }

// Mode implements fs.FileInfo.
func (emptiness) Mode() fs.FileMode { return 0o600 }

// ModTime implements fs.FileInfo.
func (emptiness) ModTime() time.Time { return time.Time{} }

// IsDir implements fs.FileInfo.
func (emptiness) IsDir() bool { return false }

// Sys implements fs.FileInfo.
func (emptiness) Sys() any { return nil }

// DeviceID implements vfs.FileInfo.
func (emptiness) DeviceID() vfs.DeviceID { return vfs.DeviceID{} }
