package intercept

import (
	"errors"
	"fmt"
	"path/filepath"
	"sync"
	"sync/atomic"

	"github.com/weirstor/weir/intercept/durable"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/intercept/vfs"
	"github.com/weirstor/weir/intercept/wal"
)

// base is what a volume holds below the log: a sparse raw file and the leaves of its blocks. The destager is its only
// writer. Reads may run beside it; they see either content of what is being written, and the caller covers that with
// the layer that is being destaged.
type base struct {
	number uint32
	id     ident.VolumeID
	file   vfs.File
	leaves *leaf.Table
	leafF  vfs.File
	path   string // of the image that was adopted; "": the file is the group's own

	size atomic.Int64 // of the volume, bytes; 0: not known, as for a shadow or a volume that is deleted

	fileSyncs, leafSyncs syncLatch

	// writing is locked while blocks and their leaves change together. Who finds that the two differ looks again with it.
	writing sync.Mutex
	partial *partialBlocks // guarded by writing; nil: every block has its leaf
}

const (
	basePrefix = "base-"
	rawSuffix  = ".raw"
	leafSuffix = ".leaf"
	newSuffix  = ".new" // of a file that is being made
)

func baseNames(dir string, id ident.VolumeID) (raw, leaves string) {
	stem := filepath.Join(dir, basePrefix+id.String())
	return stem + rawSuffix, stem + leafSuffix
}

// createBase makes the files of a new volume, all zero. Durable on return, names included.
func createBase(fs vfs.FS, dir string, number uint32, id ident.VolumeID, size int64) (*base, error) {
	raw, leaves := baseNames(dir, id)
	b, err := createFiles(fs, dir, raw, leaves, number, id, size, true)
	if err != nil {
		return nil, fmt.Errorf("base: %w", err)
	}
	return b, nil
}

// createFiles makes a sparse file of size bytes and its leaf table; zeroKnown as for leaf.CreateTable.
func createFiles(fs vfs.FS, dir, raw, leaves string, number uint32, id ident.VolumeID, size int64, zeroKnown bool) (*base, error) {
	f, err := fs.Create(raw)
	if err != nil {
		return nil, err
	}
	b := &base{number: number, id: id, file: f}
	if err = f.Truncate(size); err == nil {
		err = f.Datasync()
	}
	return b.addLeaves(fs, dir, raw, leaves, zeroKnown, err)
}

// addLeaves makes the leaf table of b, whose file, named raw, is there unless err says otherwise; without success nothing
// is left.
func (b *base) addLeaves(fs vfs.FS, dir, raw, leaves string, zeroKnown bool, err error) (*base, error) {
	if err == nil {
		err = fs.SyncDir(dir)
	}
	if err == nil {
		// A leaf table under its name is complete, and so is the file beside it.
		b.leafF, err = durable.Put(fs, leaves, leaves+newSuffix, func(f vfs.File) (err error) {
			b.leaves, err = leaf.CreateTable(f, zeroKnown)
			return err
		})
	}
	if err != nil {
		b.close()
		_, _ = fs.Remove(raw), fs.Remove(leaves) // what stays is removed when the group is next opened
		return nil, err
	}
	return b, nil
}

// openBase opens the files of a volume.
func openBase(fs vfs.FS, dir string, number uint32, id ident.VolumeID) (*base, error) {
	raw, leaves := baseNames(dir, id)
	err := sameDevice(fs, raw, deviceName(dir, id))
	if err != nil {
		return nil, &DamageError{Path: raw, Err: err}
	}
	b, err := openFiles(fs, raw, leaves, number, id)
	switch {
	case errors.Is(err, vfs.ErrLocked):
		return nil, fmt.Errorf("image of a volume: %w: %w", ErrInUse, err)
	case err != nil:
		return nil, &DamageError{Path: raw, Err: err}
	}
	return b, nil
}

func openFiles(fs vfs.FS, raw, leaves string, number uint32, id ident.VolumeID) (*base, error) {
	f, err := fs.Open(leaves)
	if err != nil {
		return nil, err
	}
	b := &base{number: number, id: id, leafF: f}
	if b.leaves, err = leaf.OpenTable(f); err != nil {
		b.close()
		return nil, &DamageError{Path: leaves, Err: err}
	}
	if b.path, err = fs.LinkedTo(raw); err == nil && b.path != "" {
		b.file, err = fs.Claim(raw)
	} else if err == nil {
		b.file, err = fs.Open(raw)
	}
	if err != nil {
		b.close()
		if errors.Is(err, vfs.ErrLocked) {
			return nil, err
		}
		return nil, &DamageError{Path: raw, Err: err}
	}
	return b, nil
}

// grow makes the file at least size bytes long, durably. A *syncError is about all that was written to it.
func (b *base) grow(size int64) error {
	have, err := b.file.Size()
	if err == nil && have < size {
		if err = b.file.Truncate(size); err == nil {
			err = b.sync()
		}
	}
	if err != nil && b.path != "" {
		return fmt.Errorf("%s has %d bytes, %d are wanted; make it larger first: %w", b.path, have, size, err)
	}
	if err != nil {
		return fmt.Errorf("base: %w", err)
	}
	return nil
}

// blank makes [off, end) of an image read as zeroes, durably: where it was made longer it may hold anything.
func (b *base) blank(off, end int64) error {
	if b.path == "" || off == end {
		return nil
	}
	if err := b.file.Punch(off, end-off); err != nil {
		return fmt.Errorf("base at %d: %w", off, err)
	}
	return b.sync()
}

// sync makes what was written to the file durable, syncLeaves what was stored in the leaf table. An error is a *syncError.
func (b *base) sync() error       { return b.fileSyncs.do("base", b.file.Datasync) }
func (b *base) syncLeaves() error { return b.leafSyncs.do("leaf table", b.leaves.Sync) }

// writeback and writebackLeaves give the same to the disk, as vfs.Writeback does. An error is a *syncError.
func (b *base) writeback() error {
	return b.fileSyncs.do("base", func() error { return vfs.Writeback(b.file) })
}

func (b *base) writebackLeaves() error {
	return b.leafSyncs.do("leaf table", func() error { return vfs.Writeback(b.leafF) })
}

// syncLatch are the syncs of one file that several goroutines write to. After one that failed all fail: it may have lost what
// others had written, and the next sync of the file would not tell them.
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

func (b *base) close() {
	if b.file != nil {
		b.file.Close()
	}
	if b.leafF != nil {
		b.leafF.Close()
	}
}

// remove removes the files. What can not be removed is removed when the group is next opened.
func (b *base) remove(fs vfs.FS, dir string) {
	raw, leaves := baseNames(dir, b.id)
	_ = fs.Remove(raw)
	_ = fs.Remove(leaves)
	_ = fs.Remove(deviceName(dir, b.id))
}

// syncError is a failed sync: what the file holds is not known any more.
type syncError struct{ err error }

func (e *syncError) Error() string { return e.err.Error() }

// latchSync returns err; a failed sync latches the log: it is not known what the file holds then.
func latchSync(log *wal.Log, err error) error {
	if errors.As(err, new(*syncError)) {
		log.Fail(err)
	}
	return err
}
