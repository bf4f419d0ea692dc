package diskspace

import (
	"io"
	"os"
	"sync"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/weirstor/weir/target/backoff"
)

// The first and the longest interval at which an operation polls for free space.
const (
	pollFirst = 10 * time.Millisecond
	pollLast  = 500 * time.Millisecond
)

// FS is a file system whose operations wait for free space instead of failing with ENOSPC. It is
// safe for concurrent use.
type FS struct {
	inner  vfs.FS
	spare  *Spare
	notify func(full bool) // called serially when the FS becomes full or stops being full

	// gate is read-locked by operations that modify the disk, and write-locked to freeze the FS.
	gate sync.RWMutex

	mu struct {
		sync.Mutex
		full    bool // the disk was full, and the spare has not been restored since
		waiting int  // operations that wait for space
		frozen  bool
		left    chan struct{} // closed by StopWaiting
		leaving bool
	}
}

var _ vfs.FS = (*FS)(nil)

// NewFS returns an FS that wraps inner and releases spare when the disk is full. If told is not
// nil, it is called when the FS becomes full or stops being full, and must not use the FS. The FS
// starts as if StopWaiting had been called. Call ResumeWaiting to make operations wait.
func NewFS(inner vfs.FS, spare *Spare, told func(full bool)) *FS {
	f := &FS{inner: inner, spare: spare, notify: told}
	if told == nil {
		f.notify = func(bool) {}
	}
	f.mu.left = make(chan struct{})
	f.StopWaiting()
	if !spare.Held() {
		f.mu.full = true
		f.notify(true)
	}
	return f
}

// Check returns ErrFull while the FS is full. It tries to restore the spare, and the FS stops being
// full if that succeeds.
func (f *FS) Check() error {
	f.mu.Lock()
	defer f.mu.Unlock()

	if !f.mu.full {
		return nil
	}
	if f.mu.waiting > 0 {
		return ErrFull
	}
	if err := f.spare.Hold(); err != nil {
		return err
	}

	f.mu.full = false
	f.notify(false)
	return nil
}

// Waiting returns how many operations wait for space.
func (f *FS) Waiting() int {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.mu.waiting
}

// StopWaiting makes current and future operations that find no space freeze the FS instead of
// waiting.
func (f *FS) StopWaiting() {
	f.mu.Lock()
	defer f.mu.Unlock()
	if !f.mu.leaving {
		f.mu.leaving = true
		close(f.mu.left)
	}
}

// ResumeWaiting undoes StopWaiting, so that operations wait for space again. It has no effect on a
// frozen FS.
func (f *FS) ResumeWaiting() {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.mu.leaving && !f.mu.frozen {
		f.mu.leaving, f.mu.left = false, make(chan struct{})
	}
}

// Frozen reports whether operations no longer reach the disk. If so, data may be missing even
// though it was written and synced without an error.
func (f *FS) Frozen() bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.mu.frozen
}

// do runs op, which modifies the disk, and retries it while the disk is full. It returns false if
// the FS is frozen and op was not completed.
func (f *FS) do(op func() error) (bool, error) {
	poll := backoff.Policy{First: pollFirst, Max: pollLast}
	for wait := time.Duration(0); ; wait = poll.Next(wait) {
		f.gate.RLock()
		if f.Frozen() {
			f.gate.RUnlock()
			return false, nil
		}
		err := op()
		f.gate.RUnlock()
		if !IsFull(err) {
			return true, err
		}
		f.awaitSpace(wait)
	}
}

// awaitSpace releases the spare if it is held. Otherwise it sleeps for wait or, after StopWaiting,
// freezes the FS.
func (f *FS) awaitSpace(wait time.Duration) {
	f.mu.Lock()
	if !f.mu.full {
		f.mu.full = true
		f.notify(true)
	}

	if f.spare.Release() {
		f.mu.Unlock()
		return
	}

	f.mu.waiting++
	left := f.mu.left
	f.mu.Unlock()

	timer := time.NewTimer(wait)
	defer timer.Stop()

	leaving := false
	select {
	case <-left:
		leaving = true
	case <-timer.C:
	}

	if leaving {
		f.freeze()
	}

	f.mu.Lock()
	f.mu.waiting--
	f.mu.Unlock()
}

// freeze waits for the operations in progress and prevents all further changes to the disk.
func (f *FS) freeze() {
	f.gate.Lock()
	defer f.gate.Unlock()
	f.mu.Lock()
	defer f.mu.Unlock()
	f.mu.frozen = true
}

// change is do for operations that only succeed or fail.
func (f *FS) change(op func() error) error {
	_, err := f.do(op)
	return err
}

// open is do for operations that open a file for writing. If the FS is frozen, it returns a file
// that discards writes.
func (f *FS) open(op func() (vfs.File, error)) (vfs.File, error) {
	var file vfs.File
	done, err := f.do(func() (err error) {
		file, err = op()
		return err
	})
	switch {
	case err != nil:
		return nil, err
	case !done:
		return discardFile{}, nil
	}

	return &waitingFile{f, file}, nil
}

// Create implements vfs.FS.
func (f *FS) Create(name string, c vfs.DiskWriteCategory) (vfs.File, error) {
	return f.open(func() (vfs.File, error) { return f.inner.Create(name, c) })
}

// OpenReadWrite implements vfs.FS.
func (f *FS) OpenReadWrite(name string, c vfs.DiskWriteCategory, opts ...vfs.OpenOption) (vfs.File, error) {
	return f.open(func() (vfs.File, error) { return f.inner.OpenReadWrite(name, c, opts...) })
}

// ReuseForWrite implements vfs.FS.
func (f *FS) ReuseForWrite(oldname, newname string, c vfs.DiskWriteCategory) (vfs.File, error) {
	return f.open(func() (vfs.File, error) { return f.inner.ReuseForWrite(oldname, newname, c) })
}

// OpenDir implements vfs.FS.
func (f *FS) OpenDir(name string) (vfs.File, error) {
	return f.open(func() (vfs.File, error) { return f.inner.OpenDir(name) })
}

// Link implements vfs.FS.
func (f *FS) Link(oldname, newname string) error {
	return f.change(func() error { return f.inner.Link(oldname, newname) })
}

// Remove implements vfs.FS.
func (f *FS) Remove(name string) error {
	return f.change(func() error { return f.inner.Remove(name) })
}

// RemoveAll implements vfs.FS.
func (f *FS) RemoveAll(name string) error {
	return f.change(func() error { return f.inner.RemoveAll(name) })
}

// Rename implements vfs.FS.
func (f *FS) Rename(oldname, newname string) error {
	return f.change(func() error { return f.inner.Rename(oldname, newname) })
}

// MkdirAll implements vfs.FS.
func (f *FS) MkdirAll(dir string, perm os.FileMode) error {
	return f.change(func() error { return f.inner.MkdirAll(dir, perm) })
}

// Lock implements vfs.FS.
func (f *FS) Lock(name string) (io.Closer, error) { return f.inner.Lock(name) }

// Open implements vfs.FS.
func (f *FS) Open(name string, opts ...vfs.OpenOption) (vfs.File, error) {
	return f.inner.Open(name, opts...)
}

// List implements vfs.FS.
func (f *FS) List(dir string) ([]string, error) { return f.inner.List(dir) }

// Stat implements vfs.FS.
func (f *FS) Stat(name string) (vfs.FileInfo, error) { return f.inner.Stat(name) }

// PathBase implements vfs.FS.
func (f *FS) PathBase(path string) string { return f.inner.PathBase(path) }

// PathJoin implements vfs.FS.
func (f *FS) PathJoin(elem ...string) string { return f.inner.PathJoin(elem...) }

// PathDir implements vfs.FS.
func (f *FS) PathDir(path string) string { return f.inner.PathDir(path) }

// GetDiskUsage implements vfs.FS.
func (f *FS) GetDiskUsage(path string) (vfs.DiskUsage, error) { return f.inner.GetDiskUsage(path) }

// Unwrap implements vfs.FS.
func (f *FS) Unwrap() vfs.FS { return f.inner }
