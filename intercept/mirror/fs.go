package mirror

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"path/filepath"
	"sync"
	"sync/atomic"
	"time"

	"github.com/weirstor/weir/intercept/vfs"
)

// Options configure an FS.
type Options struct {
	// Local reports whether a clean path, relative to the root, stays on this machine together with
	// everything below it. The secondary must use the same rule. lost+found is always local, and so
	// is every path outside the root.
	Local func(rel string) bool
	// AfterRead is called after each read of a mirrored file while the FS is paired. The read
	// returns when AfterRead does, so a primary that may have been replaced can withhold the data.
	AfterRead func()
	// DiskFailed is called when the local disk fails or hangs while the FS is paired. The link is
	// already closed, and the failed call returns only after DiskFailed has. A full disk counts as
	// a failure only if a sync reports it.
	DiskFailed func(error)
	// ReadUnattached reads at most ReadMax bytes of the partner's copy while no link is attached,
	// and reports whether it has answered.
	ReadUnattached func(rel string, p []byte, off int64) bool
	// SaveDropped implements wal.MirroredFS.
	SaveDropped func(rel string, segment []byte, synced bool) error
	// Guard says how Link.Rescue treats a path.
	Guard func(rel string) Guard
	// Repaired is called after each repair of a file from the secondary's copy.
	Repaired func(rel string)
	// PostponeLoss decides for wal.MirroredFile while the FS is enabled and not paired.
	PostponeLoss func(rel string, canWait bool) bool
	// Timeout is how long the secondary may take to answer or to accept data. For a sync it counts
	// from the end of the local sync. The default is 5 s.
	Timeout time.Duration
	// HangTimeout is how long a local call may be pending while no local sync completes. The
	// default is 15 s.
	HangTimeout time.Duration
}

// FS is the primary's file system. It passes all operations to a local file system, and sends those
// below its root to a secondary while one is attached.
type FS struct {
	local   vfs.FS
	scope   scope
	absRoot string
	opt     Options
	names   pathLocks
	tree    tree
	own     ownChanges

	enabled atomic.Bool
	link    atomic.Pointer[Link] // stays set after a break, until syncs may return without the secondary

	mu       sync.Mutex      // held to change enabled and link
	mapValid bool            // the tree has every difference from the secondary that was attached last
	created  map[string]bool // files that a resync has created on the secondary and not yet marked in the tree
}

var (
	_ vfs.FS        = (*FS)(nil)
	_ vfs.ModTimeFS = (*FS)(nil)
)

// New returns an FS for the directory root of local, in the state of a single gateway.
func New(local vfs.FS, root string, opt Options) *FS {
	opt.Timeout, opt.HangTimeout = cmp.Or(opt.Timeout, 5*time.Second), cmp.Or(opt.HangTimeout, 15*time.Second)
	f := &FS{local: local, scope: scope{root, opt.Local}, absRoot: absolute(root), opt: opt, created: map[string]bool{}}
	f.names.unlocked.L = &f.names.mu
	return f
}

func absolute(name string) string {
	if abs, err := filepath.Abs(name); err == nil {
		return abs
	}
	return name // the working directory is gone, so the operation on name will fail
}

// relative returns name relative to the root, and reports whether it is mirrored.
func (f *FS) relative(name string) (rel string, mirrored bool) {
	rel, err := filepath.Rel(f.absRoot, absolute(name))
	return rel, err == nil && f.scope.mirrored(rel)
}

// forward applies an operation on names to the secondary, if one is attached, and waits until it is
// done. The caller holds the path lock. An error breaks the link, which the next sync notices.
func (f *FS) forward(o op, payload string) {
	l := f.forwarding()
	if l == nil {
		return
	}
	timeout := l.timeout()
	if o == opRemove {
		timeout = l.slowTimeout()
	}
	_, _ = l.call(message{op: o, payload: []byte(payload)}, timeout)
}

// forwardCreate forwards and records the creation of a file.
func (f *FS) forwardCreate(rel string) {
	if f.enabled.Load() {
		f.forward(opCreate, rel)
		f.tree.markReplaced(rel)
	}
}

// MkdirAll implements vfs.FS.
func (f *FS) MkdirAll(dir string) error {
	rel, mirrored := f.relative(dir)
	if !mirrored {
		return f.local.MkdirAll(dir)
	}
	defer f.names.shared(rel).unlock()

	if !f.enabled.Load() {
		return f.local.MkdirAll(dir)
	}

	var missing []string
	for p := rel; p != "." && !f.exists(p); p = filepath.Dir(p) {
		missing = append(missing, p)
	}

	err := f.onDisk(func() error { return f.local.MkdirAll(dir) })
	if err == nil && rel != "." {
		f.forward(opMkdir, rel)
	}

	for _, p := range missing {
		if err == nil || f.exists(p) {
			f.tree.markReplaced(p)
			f.tree.markChanged(p)
		}
	}

	return err
}

func (f *FS) exists(rel string) bool {
	_, err := f.local.Stat(f.scope.join(rel))
	return !isGone(err)
}

// Create implements vfs.FS.
func (f *FS) Create(name string) (vfs.File, error) {
	rel, mirrored := f.relative(name)
	if !mirrored {
		return f.local.Create(name)
	}
	defer f.names.exclusive(rel).unlock()

	local, err := onDisk(f, func() (vfs.File, error) { return f.local.Create(name) })
	if err != nil {
		return nil, err
	}

	f.tree.remove(rel) // left over if another program has removed a file of this name
	f.forwardCreate(rel)
	return f.wrap(local, rel), nil
}

// Open implements vfs.FS.
func (f *FS) Open(name string) (vfs.File, error) {
	rel, mirrored := f.relative(name)
	if !mirrored {
		return f.local.Open(name)
	}
	defer f.names.shared(rel).unlock()
	local, err := onDisk(f, func() (vfs.File, error) { return f.local.Open(name) })
	if err != nil {
		return nil, err
	}
	return f.wrap(local, rel), nil
}

// Rename implements vfs.FS. In a pair, it refuses to move a file into or out of the mirrored paths.
func (f *FS) Rename(from, to string) error {
	source, fromMirrored := f.relative(from)
	target, toMirrored := f.relative(to)
	if !fromMirrored && !toMirrored || source == target {
		return f.local.Rename(from, to)
	}
	defer f.names.exclusive(source, target).unlock()

	enabled := f.enabled.Load()
	if enabled && fromMirrored != toMirrored {
		return fmt.Errorf("renaming %s to %s %w", from, to, ErrUnsupported)
	}
	if err := f.onDisk(func() error { return f.local.Rename(from, to) }); err != nil {
		return err
	}

	if fromMirrored != toMirrored {
		f.tree.remove(source)
		f.tree.remove(target)
		return nil
	}

	f.tree.rename(source, target)
	if enabled {
		f.noteRemoved(source)
		f.noteContent(target)
		f.forward(opRename, source+"\x00"+target)
		f.tree.markChanged(filepath.Dir(source))
		f.tree.markReplaced(target)
	}

	return nil
}

// Remove implements vfs.FS.
func (f *FS) Remove(name string) error {
	rel, mirrored := f.relative(name)
	if !mirrored {
		return f.local.Remove(name)
	}
	defer f.names.exclusive(rel).unlock()

	if err := f.onDisk(func() error { return f.local.Remove(name) }); err != nil {
		return err
	}

	f.tree.remove(rel)
	if f.enabled.Load() {
		f.noteRemoved(rel)
		f.forward(opRemove, rel)
		f.tree.markChanged(filepath.Dir(rel))
	}

	return nil
}

// SyncDir implements vfs.FS. While the FS is paired, it waits for both disks.
func (f *FS) SyncDir(dir string) error {
	rel, mirrored := f.relative(dir)
	l := f.waiting()
	if !mirrored || l == nil {
		return f.local.SyncDir(dir)
	}
	lock := f.names.shared(rel)
	localErr, remoteErr := l.syncDir(rel, l.timeout())
	lock.unlock()
	return l.settle(localErr, remoteErr)
}

// Lock implements vfs.FS. The lock is local, but a file that it creates is mirrored.
func (f *FS) Lock(name string) (io.Closer, error) {
	rel, mirrored := f.relative(name)
	if !mirrored {
		return f.local.Lock(name)
	}
	defer f.names.exclusive(rel).unlock()
	absent := f.enabled.Load() && !f.exists(rel)
	lock, err := f.local.Lock(name)
	if absent && f.exists(rel) {
		f.forwardCreate(rel)
	}
	return lock, err
}

// Link implements vfs.FS. In a pair, it refuses mirrored names.
func (f *FS) Link(path, name string) error {
	if rel, mirrored := f.relative(name); mirrored {
		defer f.names.exclusive(rel).unlock()
		if f.enabled.Load() {
			return fmt.Errorf("%s lies outside the data directory, and %w", path, ErrUnsupported)
		}
	}
	return f.local.Link(path, name)
}

// Claim implements vfs.FS. In a pair, it always fails.
func (f *FS) Claim(name string) (vfs.File, error) {
	if f.enabled.Load() {
		return nil, fmt.Errorf("%s is used in place, and %w", name, ErrUnsupported)
	}
	return f.local.Claim(name)
}

// Free implements vfs.FS. It ignores the secondary, whose lack of space must refuse no write.
func (f *FS) Free(dir string) (int64, bool) { return f.local.Free(dir) }

// FreeOnBoth is like Free, but returns the free space of the fuller disk while the FS is paired.
func (f *FS) FreeOnBoth(dir string) (int64, bool) {
	n, ok := f.local.Free(dir)
	if l := f.paired(); l != nil && ok {
		if _, mirrored := f.relative(dir); mirrored {
			n = max(0, n-l.freeDeficit.Load())
		}
	}
	return n, ok
}

// OpenDirect implements vfs.FS.
func (f *FS) OpenDirect(name string) (vfs.Reader, error) {
	r, err := f.local.OpenDirect(name)
	if _, mirrored := f.relative(name); err != nil || !mirrored {
		return r, err
	}
	return directReader{r, f}, nil
}

// List implements vfs.FS.
func (f *FS) List(dir string) ([]string, error) { return f.local.List(dir) }

// Stat implements vfs.FS.
func (f *FS) Stat(name string) (fs.FileInfo, error) { return f.local.Stat(name) }

// LinkedTo implements vfs.FS.
func (f *FS) LinkedTo(name string) (string, error) { return f.local.LinkedTo(name) }

// Identity implements vfs.FS.
func (f *FS) Identity(name string) (id string, device bool, err error) { return f.local.Identity(name) }

// Modified implements vfs.ModTimeFS. It returns errors.ErrUnsupported if the local file system
// records no times.
func (f *FS) Modified(name string) (time.Time, error) {
	if dated, ok := f.local.(vfs.ModTimeFS); ok {
		return dated.Modified(name)
	}
	return time.Time{}, errors.ErrUnsupported
}
