package diskspace

import (
	"io"
	"io/fs"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// waitingFile is a file opened through an FS. Its writes wait for free space.
type waitingFile struct {
	fs *FS
	f  vfs.File
}

var _ vfs.File = (*waitingFile)(nil)

// write writes all of p, retrying while the disk is full. at writes the remainder p after the first
// n bytes have been written.
func (g *waitingFile) write(p []byte, at func(p []byte, n int) (int, error)) (int, error) {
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
func (g *waitingFile) Write(p []byte) (int, error) {
	return g.write(p, func(p []byte, _ int) (int, error) { return g.f.Write(p) })
}

// WriteAt implements vfs.File.
func (g *waitingFile) WriteAt(p []byte, off int64) (int, error) {
	return g.write(p, func(p []byte, n int) (int, error) { return g.f.WriteAt(p, off+int64(n)) })
}

// preallocateDivisor limits a preallocation to a small part of the free space. Pebble preallocates
// a whole memtable for each of its logs, and keeps several of them until it is closed, however
// little they hold.
const preallocateDivisor = 64

// Preallocate implements vfs.File. It does nothing if space is short, because the space may never
// be used.
func (g *waitingFile) Preallocate(off, n int64) error {
	inner := g.fs.inner
	usage, unknown := inner.GetDiskUsage(inner.PathDir(g.fs.spare.path))
	if unknown == nil && usage.AvailBytes/preallocateDivisor < uint64(n) {
		return nil
	}
	_, err := g.fs.try(func() error { return g.f.Preallocate(off, n) })
	if IsFull(err) {
		return nil
	}
	return err
}

// Sync implements vfs.File.
func (g *waitingFile) Sync() error {
	_, err := g.fs.try(g.f.Sync)
	return err
}

// SyncData implements vfs.File.
func (g *waitingFile) SyncData() error {
	_, err := g.fs.try(g.f.SyncData)
	return err
}

// SyncTo implements vfs.File.
func (g *waitingFile) SyncTo(n int64) (full bool, err error) {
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
func (g *waitingFile) Close() error { return g.f.Close() }

// Read implements vfs.File.
func (g *waitingFile) Read(p []byte) (int, error) { return g.f.Read(p) }

// ReadAt implements vfs.File.
func (g *waitingFile) ReadAt(p []byte, off int64) (int, error) { return g.f.ReadAt(p, off) }

// Prefetch implements vfs.File.
func (g *waitingFile) Prefetch(off, n int64) error { return g.f.Prefetch(off, n) }

// Stat implements vfs.File.
func (g *waitingFile) Stat() (vfs.FileInfo, error) { return g.f.Stat() }

// Fd implements vfs.File. Callers must not write through the descriptor, because that would bypass
// the gate.
func (g *waitingFile) Fd() uintptr { return g.f.Fd() }

// discardFile is a file created after the FS was frozen. It discards writes and is always empty.
type discardFile struct{}

var _ vfs.File = discardFile{}

// Write implements vfs.File.
func (discardFile) Write(p []byte) (int, error) { return len(p), nil }

// WriteAt implements vfs.File.
func (discardFile) WriteAt(p []byte, _ int64) (int, error) { return len(p), nil }

// Read implements vfs.File.
func (discardFile) Read([]byte) (int, error) { return 0, io.EOF }

// ReadAt implements vfs.File.
func (discardFile) ReadAt([]byte, int64) (int, error) { return 0, io.EOF }

// Preallocate implements vfs.File.
func (discardFile) Preallocate(int64, int64) error { return nil }

// Sync implements vfs.File.
func (discardFile) Sync() error { return nil }

// SyncData implements vfs.File.
func (discardFile) SyncData() error { return nil }

// SyncTo implements vfs.File.
func (discardFile) SyncTo(int64) (bool, error) { return false, nil }

// Prefetch implements vfs.File.
func (discardFile) Prefetch(int64, int64) error { return nil }

// Stat implements vfs.File.
func (discardFile) Stat() (vfs.FileInfo, error) { return emptyFileInfo{}, nil }

// Fd implements vfs.File.
func (discardFile) Fd() uintptr { return vfs.InvalidFd }

// Close implements vfs.File.
func (discardFile) Close() error { return nil }

// emptyFileInfo is the FileInfo of a discardFile.
type emptyFileInfo struct{}

// Name implements fs.FileInfo.
func (emptyFileInfo) Name() string { return "" }

// Size implements fs.FileInfo.
func (emptyFileInfo) Size() int64 { return 0 }

// Mode implements fs.FileInfo.
func (emptyFileInfo) Mode() fs.FileMode { return 0o600 }

// ModTime implements fs.FileInfo.
func (emptyFileInfo) ModTime() time.Time { return time.Time{} }

// IsDir implements fs.FileInfo.
func (emptyFileInfo) IsDir() bool { return false }

// Sys implements fs.FileInfo.
func (emptyFileInfo) Sys() any { return nil }

// DeviceID implements vfs.FileInfo.
func (emptyFileInfo) DeviceID() vfs.DeviceID { return vfs.DeviceID{} }
