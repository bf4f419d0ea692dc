package vfstest

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"math/rand/v2"
	"path/filepath"
	"slices"
	"sync"
	"syscall"

	"github.com/weirstor/weir/intercept/vfs"
)

// SectorBytes is the unit that Mem writes atomically when power is lost.
const SectorBytes = 512

// ErrPowerLost is returned by every operation after a simulated loss of power.
var ErrPowerLost = errors.New("power lost")

// Mem is an in-memory file system that can simulate a loss of power.
//
// Written data reaches the simulated disk when it is synced, but any sector may get there earlier,
// in any order. Likewise, a directory entry reaches the disk when its directory is synced, or
// earlier. As on Linux, a failed sync leaves the unwritten data in the cache and marks it clean, so
// a later sync does not write it. Files opened with OpenDirect read from the disk. Creating a file
// also creates its directory, and directories are durable at once.
type Mem struct {
	mu      sync.Mutex
	rng     *rand.Rand
	names   map[string]*memNode // the current directory entries
	durable map[string]*memNode // the directory entries on disk
	dirs    map[string]bool     // created by MkdirAll
	locks   map[string]bool
	links   map[string]string // targets of the links created by Link
	moves   []dirMove         // renamed directories whose new name may not be on disk yet, oldest first

	ops  int // number of operations so far that could have been made to fail
	hook func(op Op) error
	off  bool // the power is off
}

// Op describes an operation that modifies stored data or makes it durable.
type Op struct {
	Number int    // counts from 1
	Name   string // "write", "writeback", "sync", "create", "rename", "remove", "syncdir", "truncate", "allocate", "punch", "link"
	Path   string
	Off, N int64 // the range of a write, allocate or punch
}

// memNode is a file. cache is the content that reads see, disk is the content that survives a loss
// of power, and dirty is the set of sectors that the next sync will write.
type memNode struct {
	cache, disk []byte
	dirty       map[int64]bool
}

// NewMem returns an empty file system. seed initializes the random choice of which unsynced data is
// lost.
func NewMem(seed uint64) *Mem {
	return &Mem{
		rng:     rand.New(rand.NewPCG(seed, 0)),
		names:   make(map[string]*memNode),
		durable: make(map[string]*memNode),
		dirs:    make(map[string]bool),
		locks:   make(map[string]bool),
		links:   make(map[string]string),
	}
}

// SetHook installs fn to run before each operation. If fn returns an error, the operation fails
// with it, and ErrPowerLost also turns the power off. fn must not call m.
func (m *Mem) SetHook(fn func(op Op) error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.hook = fn
}

// Ops is the number of operations so far.
func (m *Mem) Ops() int {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.ops
}

// PowerOff makes every later operation fail.
func (m *Mem) PowerOff() {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.off = true
}

// AfterPowerLoss turns off the power of m and returns the file system as a rebooted machine would
// find it. Each unsynced sector and directory entry has one of the values that it has had since it
// was last synced.
func (m *Mem) AfterPowerLoss() *Mem {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.off = true
	return m.lostLocked()
}

// IfPowerLost is like AfterPowerLoss, but m keeps running.
func (m *Mem) IfPowerLost() *Mem {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.lostLocked()
}

func (m *Mem) lostLocked() *Mem {
	n := NewMem(m.rng.Uint64())
	clone := cloner(func(f *memNode) *memNode { return f.afterLoss(m.rng) })
	for name, f := range m.durable {
		n.durable[name] = clone(f)
	}

	for name := range m.changedNames() {
		if m.rng.IntN(2) == 0 {
			continue
		}
		if f := m.names[name]; f != nil {
			n.durable[name] = clone(f)
		} else {
			delete(n.durable, name)
		}
	}

	n.links, n.dirs = maps.Clone(m.links), maps.Clone(m.dirs)
	for i := len(m.moves) - 1; i >= 0 && m.rng.IntN(2) == 0; i-- {
		moveTree(n.durable, m.moves[i].to, m.moves[i].from)
		moveTree(n.dirs, m.moves[i].to, m.moves[i].from)
		moveTree(n.links, m.moves[i].to, m.moves[i].from)
	}

	n.names = maps.Clone(n.durable)
	return n
}

// cloner returns a function that clones each file once.
func cloner(clone func(*memNode) *memNode) func(*memNode) *memNode {
	clones := make(map[*memNode]*memNode)
	return func(f *memNode) *memNode {
		if clones[f] == nil {
			clones[f] = clone(f)
		}
		return clones[f]
	}
}

// AfterKill stops m and returns the file system as the next process would find it after a process
// crash, which loses no data. The result shares no state with m.
func (m *Mem) AfterKill() *Mem {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.off = true
	return m.killedLocked()
}

// IfSyncFailed returns the file system as the next process would find it if a sync of the named
// file failed now and the process exited. Unlike AfterKill, it leaves m running.
func (m *Mem) IfSyncFailed(name string) *Mem {
	m.mu.Lock()
	defer m.mu.Unlock()
	n := m.killedLocked()
	if f := n.names[name]; f != nil {
		f.lose(func() bool { return n.rng.IntN(2) == 0 })
	}
	return n
}

func (m *Mem) killedLocked() *Mem {
	n := NewMem(m.rng.Uint64())
	clone := cloner((*memNode).clone)
	for name, f := range m.names {
		n.names[name] = clone(f)
	}
	for name, f := range m.durable {
		n.durable[name] = clone(f)
	}
	n.links, n.dirs, n.moves = maps.Clone(m.links), maps.Clone(m.dirs), slices.Clone(m.moves)
	return n
}

// changedNames returns the names whose directory entry on disk differs from the current one.
func (m *Mem) changedNames() map[string]bool {
	changed := make(map[string]bool)
	for name, f := range m.names {
		if m.durable[name] != f {
			changed[name] = true
		}
	}

	for name, f := range m.durable {
		if m.names[name] != f {
			changed[name] = true
		}
	}

	return changed
}

// afterLoss returns a copy of f after a loss of power, in which each dirty sector is randomly
// written or lost.
func (f *memNode) afterLoss(rng *rand.Rand) *memNode {
	disk := append([]byte(nil), f.disk...)
	if rng.IntN(2) == 0 { // the new file length may or may not have reached the disk
		disk = resize(disk, int64(len(f.cache)))
	}
	for s := range f.dirty {
		if rng.IntN(2) == 0 {
			copySector(&disk, f.cache, s)
		}
	}
	return &memNode{cache: disk, disk: append([]byte(nil), disk...)}
}

func (f *memNode) clone() *memNode {
	return &memNode{cache: bytes.Clone(f.cache), disk: bytes.Clone(f.disk), dirty: maps.Clone(f.dirty)}
}

// copySector copies sector s from src to dst, without extending dst.
func copySector(dst *[]byte, src []byte, s int64) {
	from := min(s*SectorBytes, int64(len(src)))
	to := min((s+1)*SectorBytes, int64(len(src)), int64(len(*dst)))
	if from < to {
		copy((*dst)[from:to], src[from:to])
	}
}

func resize(b []byte, n int64) []byte {
	if n <= int64(len(b)) {
		return b[:n:n]
	}
	return append(b[:len(b):len(b)], make([]byte, n-int64(len(b)))...)
}

// begin counts an operation and runs the hook, which may fail it. m.mu must be held.
func (m *Mem) begin(name, path string, off, n int64) error {
	if m.off {
		return ErrPowerLost
	}

	m.ops++
	if m.hook == nil {
		return nil
	}

	err := m.hook(Op{Number: m.ops, Name: name, Path: path, Off: off, N: n})
	if errors.Is(err, ErrPowerLost) {
		m.off = true
	}
	return err
}

func (m *Mem) Free(string) (int64, bool) { return 0, false }

func (m *Mem) Create(name string) (vfs.File, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if err := m.begin("create", name, 0, 0); err != nil {
		return nil, err
	}
	if m.names[name] != nil {
		return nil, &fs.PathError{Op: "create", Path: name, Err: fs.ErrExist}
	}
	f := &memNode{}
	m.names[name] = f
	return &memFile{fs: m, node: f, name: name}, nil
}

func (m *Mem) Open(name string) (vfs.File, error) { return opened(m.open(name, false)) }

func (m *Mem) OpenDirect(name string) (vfs.Reader, error) { return opened(m.open(name, true)) }

func (m *Mem) open(name string, direct bool) (*memFile, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.off {
		return nil, ErrPowerLost
	}
	f := m.names[name]
	if f == nil {
		return nil, &fs.PathError{Op: "open", Path: name, Err: fs.ErrNotExist}
	}
	return &memFile{fs: m, node: f, name: name, direct: direct}, nil
}

func (m *Mem) Rename(from, to string) error {
	m.mu.Lock()
	defer m.mu.Unlock()

	if err := m.begin("rename", to, 0, 0); err != nil {
		return err
	}

	f := m.names[from]
	if f == nil {
		return m.renameDir(from, to)
	}

	delete(m.names, from)
	m.names[to] = f
	return nil
}

func (m *Mem) Remove(name string) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	if err := m.begin("remove", name, 0, 0); err != nil {
		return err
	}
	if m.names[name] == nil {
		return m.removeDir(name)
	}
	delete(m.names, name)
	delete(m.links, name)
	return nil
}

func (m *Mem) List(dir string) ([]string, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.off {
		return nil, ErrPowerLost
	}
	if m.names[dir] != nil {
		return nil, &fs.PathError{Op: "list", Path: dir, Err: syscall.ENOTDIR}
	}
	return m.entries(dir), nil
}

func (m *Mem) SyncDir(dir string) error {
	m.mu.Lock()
	defer m.mu.Unlock()

	if err := m.begin("syncdir", dir, 0, 0); err != nil {
		return err
	}

	m.syncMoves(filepath.Clean(dir))

	for name := range m.changedNames() {
		if !m.syncedWith(name, filepath.Clean(dir)) {
			continue
		}
		if f := m.names[name]; f != nil {
			m.durable[name] = f
		} else {
			delete(m.durable, name)
		}
	}

	return nil
}

func (m *Mem) Lock(name string) (io.Closer, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.off {
		return nil, ErrPowerLost
	}
	if m.locks[name] {
		return nil, fmt.Errorf("%s: %w", name, vfs.ErrLocked)
	}
	m.locks[name] = true
	return &memLock{fs: m, name: name}, nil
}

type memLock struct {
	fs   *Mem
	name string
}

func (l *memLock) Close() error {
	l.fs.mu.Lock()
	defer l.fs.mu.Unlock()
	delete(l.fs.locks, l.name)
	return nil
}

// Corrupt changes the byte at off of a file by xor, in the cache and on the disk, as a failing disk
// would.
func (m *Mem) Corrupt(name string, off int64, xor byte) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	f := m.names[name]
	if f == nil || off >= int64(len(f.cache)) {
		return &fs.PathError{Op: "corrupt", Path: name, Err: fs.ErrNotExist}
	}
	f.cache[off] ^= xor
	if off < int64(len(f.disk)) {
		f.disk[off] ^= xor
	}
	return nil
}

// opened converts the result of open so that an error comes with a nil File rather than a typed nil
// pointer.
func opened(f *memFile, err error) (vfs.File, error) {
	if err != nil {
		return nil, err
	}
	return f, nil
}
