package intercept

import (
	"errors"
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/weirstor/weir/intercept/checkpoint"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/intercept/vfs"
	"github.com/weirstor/weir/intercept/wal"
)

// base holds the destaged content of a volume: a sparse raw file and a table of the leaves (hashes)
// of its blocks. Only the destager writes content to it. A concurrent read may see the old or the
// new content of a block that is being written. The caller must overlay the layer that is being
// destaged, which hides the difference.
type base struct {
	number uint32
	id     ident.VolumeID
	file   vfs.File
	leaves *leaf.Table
	leafF  vfs.File
	path   string // path of the adopted image; empty if the file belongs to the group

	hashings *atomic.Pointer[checkpoint.Hashings] // the group's

	size atomic.Int64 // volume size in bytes; 0 if unknown, as for a shadow or a deleted volume

	saved atomic.Pointer[savedBlocks] // set while a restore in place overwrites the file

	fileSyncs, leafSyncs syncLatch

	leavesLost atomic.Bool // a leaf may be leaf.Bad, and there is no content to rebuild it from

	// writing is held while blocks and their leaves are updated. A reader that finds a mismatch
	// retries with it held.
	writing sync.Mutex
	partial *partialBlocks // guarded by writing; nil if every block matches its leaf
}

const (
	basePrefix = "base-"
	rawSuffix  = ".raw"
	leafSuffix = ".leaf"
	newSuffix  = ".new" // marks a file that is still being created
)

// BasePath returns the raw image of a volume that is not adopted, in the directory of its group.
func BasePath(dir string, id ident.VolumeID) string {
	return filepath.Join(dir, basePrefix+id.String()+rawSuffix)
}

func baseNames(dir string, id ident.VolumeID) (raw, leaves string) {
	return BasePath(dir, id), filepath.Join(dir, basePrefix+id.String()+leafSuffix)
}

// createBase creates the files of a new, zero-filled volume. The files and their directory entries
// are durable on return.
func createBase(dir *groupDir, number uint32, id ident.VolumeID, size int64) (*base, error) {
	raw, leaves := baseNames(dir.path, id)
	b, err := createFiles(dir, raw, leaves, number, id, size, leaf.DefaultZero)
	if err != nil {
		return nil, fmt.Errorf("base: %w", err)
	}
	return b, nil
}

// createFiles creates a sparse file of size bytes and its leaf table.
func createFiles(dir *groupDir, raw, leaves string, number uint32, id ident.VolumeID, size int64, absent leaf.Default) (*base, error) {
	f, err := dir.fs.Create(raw)
	if err != nil {
		return nil, err
	}
	b := &base{number: number, id: id, file: f, hashings: dir.hashings}
	if err = f.Truncate(size); err == nil {
		err = f.Datasync()
	}
	return b.addLeaves(dir.fs, dir.path, raw, leaves, absent, err)
}

// addLeaves creates the leaf table of b. err is the result of creating the data file, whose path is
// raw. If that failed, or addLeaves fails, both files are removed.
func (b *base) addLeaves(fs vfs.FS, dir, raw, leaves string, absent leaf.Default, err error) (*base, error) {
	if err == nil {
		err = fs.SyncDir(dir)
	}
	if err == nil {
		err = b.putLeaves(fs, leaves, emptyTable(absent))
	}

	if err != nil {
		b.close()
		_, _ = fs.Remove(raw), fs.Remove(leaves) // leftover files are removed when the group is next opened
		return nil, err
	}

	return b, nil
}

// openBase opens the files of a volume, and replaces one that is lost. size is the volume's size,
// or 0 if it is deleted. s is the checkpoint. For acceptLoss, see Options.
func openBase(dir *groupDir, s *checkpoint.State, number uint32, id ident.VolumeID, size int64, acceptLoss bool) (_ *base, err error) {
	raw, leaves := baseNames(dir.path, id)
	b := &base{number: number, id: id, hashings: dir.hashings}
	b.size.Store(size)
	defer func() {
		if err != nil {
			b.close()
		}
	}()

	if err = sameDevice(dir.fs, raw, deviceName(dir.path, id)); err == nil {
		err = b.openContent(dir.fs, raw)
	}

	mark, _ := listedMark(s, checkpoint.NoShadow, number)
	switch {
	case b.isLostContent(err) && !s.Unlisted && b.openLeaves(dir, leaves, mark, false) == nil:
		if err := b.replaceLostContent(dir, s, err, acceptLoss); err != nil {
			return nil, err
		}
		return b, b.openSaved(dir)
	case errors.Is(err, vfs.ErrLocked):
		return nil, fmt.Errorf("image of a volume: %w", inUse(err))
	case err != nil:
		return nil, &DamageError{Path: raw, Err: err}
	}

	if err := b.openSaved(dir); err != nil {
		return nil, err
	}

	err = b.openLeaves(dir, leaves, mark, s.Unlisted)
	lost := errors.Is(err, errLostTable)
	if err != nil && !lost {
		return nil, err
	}

	if lost || b.leaves.Default() != leaf.DefaultZero { // no leaf would show that the end of the file is missing
		if have, err := b.file.Size(); err != nil {
			return nil, fmt.Errorf("%s: %w", raw, err)
		} else if have < size {
			return nil, &DamageError{
				Path: raw,
				Off:  have,
				Err:  fmt.Errorf("the file ends there, and the volume has %d bytes", size),
			}
		}
	}

	if lost && dir.lacksContent() {
		return b, b.replaceLostLeaves(dir)
	}

	if lost {
		if err := b.rebuildLeaves(dir, baseState(s, number, id)); err != nil {
			return nil, err
		}
	}

	return b, nil
}

// baseState returns the state hash of a volume's base according to s, or nil if it is unknown. It
// is known if the base is exactly at the committed point, and the provider has all of the volume.
func baseState(s *checkpoint.State, number uint32, id ident.VolumeID) *leaf.State {
	state, ok := s.States[id]
	if !ok || s.Unlisted || s.Start.Seq != s.Committed.End+1 || len(s.Shadows) > 0 ||
		slices.ContainsFunc(s.Maps, func(m checkpoint.Map) bool { return m.Volume == number }) {
		return nil
	}
	return &state
}

// openContent opens the data file of b, which is raw or the image that raw links to.
func (b *base) openContent(fs vfs.FS, raw string) (err error) {
	if b.path, err = fs.LinkedTo(raw); err != nil {
		return err
	}

	open := fs.Open
	if b.path != "" {
		open = fs.Claim
	}

	f, err := open(raw)
	if err == nil {
		b.file = f
	}
	return err
}

// grow durably extends the file to at least size bytes. A *syncError puts all earlier writes to the
// file in doubt.
func (b *base) grow(size int64) error {
	have, err := b.file.Size()
	if err == nil && have < size {
		if err = b.file.Truncate(size); err == nil {
			err = b.sync()
		}
	}

	if err != nil && b.path != "" {
		return fmt.Errorf("%s has %d bytes, but %d are needed; enlarge it first: %w", b.path, have, size, err)
	}
	if err != nil {
		return fmt.Errorf("base: %w", err)
	}
	return nil
}

// blank durably zeroes [off, end) of an adopted image, because the space that was added to an image
// may hold arbitrary data.
func (b *base) blank(off, end int64) error {
	if b.path == "" || off == end {
		return nil
	}
	if err := b.file.Punch(off, end-off); err != nil {
		return fmt.Errorf("base at %d: %w", off, err)
	}
	return b.sync()
}

// sync makes the data file durable. It fails with a *syncError.
func (b *base) sync() error { return b.fileSyncs.do("base", b.file.Datasync) }

// syncLeaves syncs the leaf table. Its entries are durable after the next update of the checkpoint.
// A failure that may have lost entries is a *syncError.
func (b *base) syncLeaves() error {
	if _, err := b.leaves.Stamp(); err != nil {
		return err
	}
	return b.leafSyncs.do("leaf table", b.leaves.Sync)
}

// writeback and writebackLeaves call vfs.Writeback on the data file and the leaf table. Both fail
// with a *syncError.
func (b *base) writeback() error {
	return b.fileSyncs.do("base", func() error { return vfs.Writeback(b.file) })
}

func (b *base) writebackLeaves() error {
	return b.leafSyncs.do("leaf table", func() error { return vfs.Writeback(b.leafF) })
}

// syncLatch serializes the syncs of a file that several goroutines write to. Once a sync has
// failed, all later ones fail too: the failure may have lost another goroutine's data, and the
// kernel would not report it a second time.
type syncLatch struct {
	sync.Mutex
	failed error
}

func (s *syncLatch) do(what string, fn func() error) error {
	s.Lock()
	defer s.Unlock()
	if s.failed != nil {
		return s.failed
	}
	if err := fn(); err != nil {
		s.failed = &syncError{fmt.Errorf("%s: %w", what, err)}
	}
	return s.failed
}

// close waits for a repair that is writing to b, and closes the files.
func (b *base) close() {
	b.writing.Lock()
	defer b.writing.Unlock()
	if b.file != nil {
		b.file.Close()
	}
	if s := b.saved.Load(); s != nil {
		s.close()
	}
	if b.leafF != nil {
		b.leafF.Close()
	}
}

// remove deletes the files. Any that cannot be deleted are removed when the group is next opened.
func (b *base) remove(fs vfs.FS, dir string) {
	raw, leaves := baseNames(dir, b.id)
	_ = fs.Remove(raw)
	_ = fs.Remove(leaves)
	_ = fs.Remove(deviceName(dir, b.id))
}

// syncError is a failed sync, after which the content of the file is unknown.
type syncError struct{ err error }

func (e *syncError) Error() string { return e.err.Error() }
func (e *syncError) Unwrap() error { return e.err }

// latchSync returns err. If err is a failed sync, it also fails the log permanently, because the
// content of the file is then unknown.
func latchSync(log *wal.Log, err error) error {
	if errors.As(err, new(*syncError)) {
		log.Fail(err)
	}
	return err
}

// bases holds the open base of every volume that a layer, shadow or view may need, including
// deleted volumes. It calls no other component.
type bases struct {
	dir *groupDir

	mu       sync.RWMutex
	byNumber map[uint32]*base
}

func newBases(dir *groupDir) *bases { return &bases{dir: dir, byNumber: make(map[uint32]*base)} }

// get returns the base of a volume, or nil if it has been removed.
func (bs *bases) get(number uint32) *base {
	bs.mu.RLock()
	defer bs.mu.RUnlock()
	return bs.byNumber[number]
}

func (bs *bases) all() []*base {
	bs.mu.RLock()
	defer bs.mu.RUnlock()
	return slices.Collect(maps.Values(bs.byNumber))
}

// anyAdopted reports whether the base of some volume is an adopted image.
func (bs *bases) anyAdopted() bool {
	return slices.ContainsFunc(bs.all(), func(b *base) bool { return b.path != "" })
}

// put adds a base that no other goroutine uses yet.
func (bs *bases) put(b *base) {
	b.rebuildFromContent(bs.dir)
	bs.mu.Lock()
	defer bs.mu.Unlock()
	bs.byNumber[b.number] = b
}

func (bs *bases) drop(b *base) {
	bs.mu.Lock()
	defer bs.mu.Unlock()
	delete(bs.byNumber, b.number)
}

func (bs *bases) close() {
	for _, b := range bs.all() {
		b.close()
	}
}
