package storepack

import (
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"golang.org/x/sync/errgroup"
	"golang.org/x/sys/unix"

	"github.com/weirstor/weir/intercept/durable"
	"github.com/weirstor/weir/intercept/vfs/reserve"
	"github.com/weirstor/weir/replicate/pack"
)

// active is the pack being appended to. It stays open until the last append to it was released or
// synced.
type active struct {
	no uint32
	f  vfs.File

	// syncName makes the directory entry durable, and is nil once it has run. The first sync calls
	// it, because in an append it would have to wait for all of the disk's pending writes.
	syncName func() error

	mu      sync.Mutex
	wake    sync.Cond
	refs    int // one for the store, plus one for each append in progress
	asked   int // number of syncs requested
	done    int // number of requested syncs that a completed fdatasync covers
	running bool
	err     error // the first fdatasync error; after it, no write to the pack can be trusted to become durable
}

func newActive(no uint32, f vfs.File, syncName func() error) *active {
	a := &active{no: no, f: f, syncName: syncName, refs: 1}
	a.wake.L = &a.mu
	return a
}

func (a *active) use() {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.refs++
}

func (a *active) release() error {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.refs--; a.refs == 0 {
		return a.f.Close()
	}
	return nil
}

// sync returns after an fdatasync that began after the call. Callers that wait together share one.
func (a *active) sync() error {
	a.mu.Lock()
	defer a.mu.Unlock()

	a.asked++
	mine := a.asked
	for a.running && a.done < mine {
		a.wake.Wait()
	}

	if a.err != nil || a.done >= mine {
		return a.err
	}

	a.running = true
	covers := a.asked
	a.mu.Unlock()

	err := a.f.SyncData()
	if err == nil && a.syncName != nil {
		err, a.syncName = a.syncName(), nil
	}

	a.mu.Lock()
	a.running = false
	a.done = covers

	if a.err == nil && err != nil {
		a.err = fmt.Errorf("sync store pack %d: %w", a.no, full(err))
	}

	a.wake.Broadcast()
	return a.err
}

// Batch is a set of appended or linked frames that still have to be made durable and added to the
// index.
type Batch struct {
	s  *Store
	no uint32
	a  *active // nil for a linked pack

	records []byte // for the summary, which must not name a point before its frames are durable

	// Loose means that the frames were built with fast compression, and that recompressing them
	// would save significant space.
	Loose bool
}

// Pack is the number of the pack that has the batch.
func (t Batch) Pack() uint32 { return t.no }

// Sync makes the batch and its pack's directory entry durable. If it fails, nothing may refer to
// the batch's frames.
func (t Batch) Sync() error { return SyncAll([]Batch{t}) }

func (t Batch) sync() error {
	if t.a == nil {
		return full(durable.SyncDir(t.s.opt.FS, t.s.dir))
	}
	err := t.a.sync()
	if err != nil {
		t.s.abandon(t.a)
	}
	return err
}

// Release must be called exactly once, when the references to the batch are in the index or have
// been abandoned. The pack cannot be deleted until then.
func (t Batch) Release() {
	t.s.mu.Lock()
	t.s.packs[t.no].pending--
	t.s.mu.Unlock()
	if t.a == nil {
		return
	}
	if err := t.a.release(); err != nil {
		t.s.opt.Logger.Error("store packs: cannot close a pack", "pack", t.a.no, "err", err)
	}
}

// Append writes all frames of b to one pack and returns their locations: refs[i] is frame i. The
// frames must fit into a pack, and are not durable until Sync. On success b is left empty. On an
// error such as ErrFull, b keeps its frames.
func (s *Store) Append(b *Builder) ([]Ref, Batch, error) {
	b.cut()
	if len(b.out) > s.opt.BytesMax-pack.HeaderBytes {
		return nil, Batch{}, fmt.Errorf("append to store packs: %w: %d bytes", pack.ErrFull, len(b.out))
	}
	if err := s.room(int64(len(b.out)), s.leftFreeBy(b)); err != nil {
		return nil, Batch{}, fmt.Errorf("append to store packs: %w", err)
	}

	a, at, err := s.reserve(b.temperature(), len(b.out))
	if err != nil {
		return nil, Batch{}, fmt.Errorf("append to store packs: %w", err)
	}

	batch := Batch{s: s, no: a.no, a: a, records: b.records, Loose: b.saved > len(b.out)/16}
	if _, err := a.f.WriteAt(b.out, at); err != nil {
		s.abandon(a)
		batch.Release()
		return nil, Batch{}, fmt.Errorf("append %d bytes to store pack %d at %d: %w", len(b.out), a.no, at, full(err))
	}

	if fd := a.f.Fd(); b.Bulk && fd != vfs.InvalidFd {
		// Start writeback. This does not wait, so Sync still reports any disk errors.
		_ = unix.SyncFileRange(int(fd), at, int64(len(b.out)), unix.SYNC_FILE_RANGE_WRITE)
	}

	if b.Bulk {
		s.passing.wrote(a.no)
	}

	refs := make([]Ref, len(b.refs))
	var summary []byte
	for i, r := range b.refs {
		refs[i] = Ref{Pack: a.no, At: uint32(at) + r.At, Len: r.Len}
		if f := b.frames[i]; f != nil {
			s.cache.put(refs[i], f)
		}
		if b.heads[i] != nil {
			summary = appendHeadFrame(summary, refs[i].At, r.Len, b.heads[i])
		}
	}

	s.Summaries.append(a.no, summary)
	b.Reset()
	return refs, batch, nil
}

// leftFreeBy returns how many bytes of the reserve the frames of b must leave free.
func (s *Store) leftFreeBy(b *Builder) int64 {
	switch {
	case b.Reclaims:
		return reserve.Last(s.opt.ReserveBytes)
	case b.Frees:
		return reserve.Compaction.Leaves(s.opt.ReserveBytes)
	}
	return reserve.Ingestion.Leaves(s.opt.ReserveBytes)
}

// room returns ErrFull if writing n bytes would leave less than keep bytes free.
func (s *Store) room(n, keep int64) error {
	if keep <= 0 {
		return nil
	}
	usage, err := s.opt.FS.GetDiskUsage(s.dir)
	if err != nil {
		return nil // if usage is unknown, rely on ENOSPC
	}
	if avail := int64(min(usage.AvailBytes, 1<<62)); avail-n < keep {
		return fmt.Errorf("%w: %d bytes free, %d are kept in reserve", ErrFull, avail, keep)
	}
	return nil
}

// reserve allocates n bytes in the active pack, and prevents the pack from being closed or deleted.
func (s *Store) reserve(t temperature, n int) (*active, int64, error) {
	s.mu.Lock()
	defer s.mu.Unlock()

	if s.closed {
		return nil, 0, ErrClosed
	}

	if s.active[t] != nil && s.packs[s.active[t].no].bytes+int64(n) > int64(s.opt.BytesMax) {
		if err := s.finishLocked(t); err != nil {
			return nil, 0, err
		}
	}

	if s.active[t] == nil {
		if err := s.beginLocked(t); err != nil {
			return nil, 0, full(err)
		}
	}

	i := s.packs[s.active[t].no]
	at := i.bytes
	i.bytes += int64(n)
	s.bytes.add(s.active[t].no, int64(n))
	i.pending++
	s.active[t].use()
	return s.active[t], at, nil
}

func (s *Store) beginLocked(t temperature) error {
	no := s.next
	s.next++
	path := s.pathOf(no, Owner{})
	f, err := s.opt.FS.OpenReadWrite(path, durable.Category)
	if err != nil {
		return fmt.Errorf("create store pack %d: %w", no, err)
	}

	s.packs[no] = &info{bytes: pack.HeaderBytes, created: time.Since(s.opened)}
	if _, err := f.WriteAt(pack.AppendHeader(nil, pack.Store), 0); err != nil {
		delete(s.packs, no)
		return errors.Join(fmt.Errorf("begin store pack %d: %w", no, err), f.Close(), durable.Remove(s.opt.FS, path))
	}

	s.bytes.add(no, pack.HeaderBytes)
	s.active[t] = newActive(no, f, func() error { return durable.SyncDir(s.opt.FS, s.dir) })
	return nil
}

// abandon finishes a pack after a failed write or sync. Data that was already durable stays
// readable.
func (s *Store) abandon(a *active) {
	if err := s.Finish(a.no); err != nil {
		s.opt.Logger.Error("store packs: cannot close a pack", "pack", a.no, "err", err)
	}
}

// syncsAtOnce is how many packs SyncAll syncs concurrently, so that the file system can serve them
// with one journal commit.
const syncsAtOnce = 16

// SyncAll makes all batches durable, with one fdatasync for each pack that was written, and one for
// all linked packs.
func SyncAll(batches []Batch) error {
	var all errgroup.Group
	all.SetLimit(syncsAtOnce)

	seen := map[*active]bool{}
	for _, t := range batches {
		if !seen[t.a] {
			seen[t.a] = true
			all.Go(t.sync)
		}
	}

	if err := all.Wait(); err != nil {
		return err
	}

	for _, t := range batches {
		t.s.Summaries.append(t.no, t.records)
	}

	return nil
}
