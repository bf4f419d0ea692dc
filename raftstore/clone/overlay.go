package clone

import (
	"errors"
	"fmt"
	"sync"
	"sync/atomic"

	"github.com/weirstor/weir/intercept/durable"
	"github.com/weirstor/weir/intercept/vfs"
	"github.com/weirstor/weir/target"
)

// BlockBytes is the block size of an overlay. The last block of a volume may be shorter.
const BlockBytes = 4096

const sizeMax = 1 << 60

func blockCount(size int64) uint64 { return uint64((size + BlockBytes - 1) / BlockBytes) }

// Base is the content of a volume at a point. It never changes. Safe for concurrent use.
type Base interface {
	// ReadAt fills p with the content at off, or fails.
	ReadAt(p []byte, off int64) error
	// Extents describes [off, off+n) in address order, exactly.
	Extents(off, n int64) ([]target.Extent, error)
}

// overlay is a writable copy-on-write layer over a Base. It is safe for concurrent use.
//
// Each block is absent (read from the base), open (in the data file, with a record that no commit
// covers) or committed (in the data file, covered by a commit). A block never becomes absent again.
type overlay struct {
	base  Base
	size  int64
	data  vfs.File
	maps  *mapFile
	check *integrity
	lost  *lostList

	closeMu sync.RWMutex // read-locked by every call, locked by close
	gate    sync.RWMutex // read-locked during each change, locked by cut and rewrite
	stripes stripedLocks // serializes changes within a region

	mu       sync.RWMutex
	present  *blockSet // open or committed
	open     *blockSet // became open since the last cut
	flushing *blockSet // open before that cut, and not yet committed

	flushMu       sync.Mutex
	flushRequests atomic.Uint64 // number of flushes requested
	flushed       uint64        // value of flushRequests that the last flush covered; guarded by flushMu
	failed        atomic.Pointer[error]
	closing       atomic.Bool // tells calls that are waiting for the base to give up
	closed        bool        // guarded by closeMu
}

func newOverlay(base Base, size int64, data vfs.File, maps *mapFile, check *integrity, lost *lostList, present *blockSet) *overlay {
	return &overlay{
		base:     base,
		size:     size,
		data:     data,
		maps:     maps,
		check:    check,
		lost:     lost,
		present:  present,
		open:     new(blockSet),
		flushing: new(blockSet),
	}
}

// class is the state of a block.
type class int

const (
	absent class = iota
	open
	committed
)

// classify returns the state of block first, and the length of a run with that state that starts at
// first and ends at or before last.
func (o *overlay) classify(first, last uint64) (class, uint64) {
	o.mu.RLock()
	defer o.mu.RUnlock()

	in, n := o.present.run(first, last-first+1)
	if !in {
		return absent, n
	}

	for _, set := range []*blockSet{o.open, o.flushing} {
		if in, n = set.run(first, n); in {
			return open, n
		}
	}

	return committed, n
}

// add makes absent blocks open.
func (o *overlay) add(first, count uint64) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.present.add(first, count)
	o.open.add(first, count)
}

// read fills p with the content at off.
func (o *overlay) read(p []byte, off int64) error {
	for len(p) > 0 {
		first := uint64(off / BlockBytes)
		c, n := o.classify(first, uint64(off+int64(len(p))-1)/BlockBytes)
		part := p[:min(int64(len(p)), int64(first+n)*BlockBytes-off)]
		var err error
		if c == absent {
			err = await(o.base, part, off, o.closing.Load)
		} else {
			err = o.readPresent(part, off)
		}

		if err != nil {
			return ioError("read", off, len(part), err)
		}

		p, off = p[len(part):], off+int64(len(part))
	}

	return nil
}

// ioError wraps err in the target error that a frontend can translate for the host.
func ioError(what string, off int64, n int, err error) error {
	switch {
	case vfs.IsNoSpace(err):
		return fmt.Errorf("%w: %s %d+%d: %w", target.ErrNoSpace, what, off, n, err)
	case errors.As(err, new(*target.MediumError)), errors.Is(err, target.ErrIO):
		return fmt.Errorf("%s %d+%d: %w", what, off, n, err)
	}
	return fmt.Errorf("%w: %s %d+%d: %w", target.ErrIO, what, off, n, err)
}

// fail latches the first error that leaves the durability of earlier writes unknown.
func (o *overlay) fail(err error) error {
	o.failed.CompareAndSwap(nil, &err)
	return o.latched()
}

// latched returns the error that has disabled writes, or nil.
func (o *overlay) latched() error {
	if p := o.failed.Load(); p != nil {
		return fmt.Errorf("%w: the clone accepts no writes after this error: %w", target.ErrIO, *p)
	}
	return nil
}

// presentBytes returns how many bytes of the volume are in the overlay.
func (o *overlay) presentBytes() int64 {
	o.mu.RLock()
	defer o.mu.RUnlock()
	return min(int64(o.present.count())*BlockBytes, o.size)
}

// complete reports whether every block is committed.
func (o *overlay) complete() bool {
	o.mu.RLock()
	defer o.mu.RUnlock()
	return o.present.count() == blockCount(o.size) && o.open.count() == 0 && o.flushing.count() == 0
}

// flush returns when all writes acknowledged before the call are on stable storage. Flushes that
// queue up together share one commit.
func (o *overlay) flush() error {
	ticket := o.flushRequests.Add(1)
	o.flushMu.Lock()
	defer o.flushMu.Unlock()

	if o.flushed >= ticket {
		return o.latched()
	}

	upTo := o.flushRequests.Load()
	if err := o.commit(); err != nil {
		return err
	}

	o.flushed = upTo
	return nil
}

// commit makes all previously acknowledged writes durable and marks their blocks as committed. The
// caller must hold flushMu.
func (o *overlay) commit() error {
	if err := o.latched(); err != nil {
		return err
	}

	cut := o.cut()
	if err := o.data.Datasync(); err != nil {
		return o.fail(err)
	}

	if err := o.maps.commit(cut); err != nil {
		o.mu.Lock()
		o.flushing.each(o.open.add)
		o.flushing = new(blockSet)
		o.mu.Unlock()
		if vfs.IsNoSpace(err) {
			return fmt.Errorf("%w: flush: %w", target.ErrNoSpace, err)
		}
		return o.fail(err)
	}

	o.mu.Lock()
	o.flushing = new(blockSet)
	o.mu.Unlock()

	if o.maps.long() {
		return o.rewrite()
	}
	return nil
}

// cut waits for the changes in progress, moves the open blocks to flushing, and returns the end of
// the map. All records before that offset describe completed changes.
func (o *overlay) cut() int64 {
	o.gate.Lock()
	defer o.gate.Unlock()
	o.mu.Lock()
	defer o.mu.Unlock()
	o.open, o.flushing = o.flushing, o.open
	return o.maps.end()
}

// rewrite compacts the map and clears the dirty marks of idle regions, blocking all changes
// meanwhile.
func (o *overlay) rewrite() error {
	o.gate.Lock()
	defer o.gate.Unlock()

	if err := o.data.Datasync(); err != nil {
		return o.fail(err)
	}
	if err := o.check.sums.sync(); err != nil {
		return o.fail(err)
	}

	o.mu.Lock()
	defer o.mu.Unlock()

	dirty := o.check.stillDirty()
	if err := o.maps.rewrite(mapState{o.present, dirty, o.check.written}); err != nil {
		// After ErrUnsynced, the old map has been replaced but the new map's directory entry may
		// not be durable. A record appended to either file could vanish on power loss.
		if vfs.IsNoSpace(err) && !errors.Is(err, durable.ErrUnsynced) {
			return nil // the old map is still valid; the next flush retries
		}
		return o.fail(err)
	}

	o.open, o.flushing = new(blockSet), new(blockSet)
	o.check.checkpointed(dirty)
	if err := o.check.sums.update(func(h *sumsHeader) { h.generation = o.maps.generation() }); err != nil {
		return o.fail(err)
	}
	return nil
}
