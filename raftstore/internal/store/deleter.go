package store

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"os"
	"slices"
	"sync"
	"time"

	"github.com/weirstor/weir/intercept/durable"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/replicate/pack"
)

// PackDeleter deletes wire packs in log order, and stores and looks up packs consistently with
// those deletions. See the package comment.
type PackDeleter struct {
	store packStore
	path  string // the file that stores recorded, as 8 bytes in little-endian order
	log   *slog.Logger

	// packsMu is read-locked from before a pack is stored or looked up until done has been read for
	// the acknowledgement. It is write-locked while packs are deleted and while done advances.
	packsMu  sync.RWMutex
	done     uint64        // log index up to which deletions have been executed
	advanced chan struct{} // closed when done advances

	// A restarted node repeats the deletions after the recorded index. That is harmless unless a
	// deleted pack was stored again, so the index is written only before such a pack is
	// acknowledged, and otherwise seldom.
	recordMu   sync.Mutex
	recorded   uint64
	unrecorded map[pack.ID]uint64 // packs that were deleted after recorded, each with the log index of its last deletion

	mu     sync.Mutex
	queue  []deletion
	closed bool
	wake   chan struct{}
	wg     sync.WaitGroup
}

type deletion struct {
	index uint64
	packs []pack.ID
}

const (
	// deletionsPerLock limits how long deletions block the storing of packs.
	deletionsPerLock = 64
	// unrecordedMax is the number of deleted packs from which their deletion is recorded.
	unrecordedMax = 1024
	// deletionRetry is the delay before retrying to record deletions as done. The likely cause of a
	// failure is a full disk.
	deletionRetry = time.Second
)

func openPackDeleter(path string, store packStore, log *slog.Logger) (*PackDeleter, error) {
	r := &PackDeleter{
		store:      store,
		path:       path,
		log:        log,
		wake:       make(chan struct{}, 1),
		advanced:   make(chan struct{}),
		unrecorded: map[pack.ID]uint64{},
	}

	b, err := os.ReadFile(path)
	switch {
	case errors.Is(err, os.ErrNotExist):
	case err != nil:
		return nil, err
	case len(b) != 8:
		log.Warn("the record of executed deletions is damaged; they are repeated", "file", path, "bytes", len(b))
	default:
		r.done = binary.LittleEndian.Uint64(b)
		r.recorded = r.done
	}

	r.wg.Add(1)
	go r.run()
	return r, nil
}

// delete queues the deletion in the log entry at index. A deletion that was already executed is
// ignored.
func (r *PackDeleter) delete(index uint64, packs []pack.ID) {
	r.mu.Lock()
	r.queue = append(r.queue, deletion{index, packs})
	r.mu.Unlock()
	r.signal()
}

// skip marks all deletions up to index as done, because the State was restored from a snapshot. The
// packs that they named may still be here. They are intact, and are collected later as orphans.
func (r *PackDeleter) skip(index uint64) { r.delete(index, nil) }

func (r *PackDeleter) signal() {
	select {
	case r.wake <- struct{}{}:
	default:
	}
}

func (r *PackDeleter) close() {
	r.mu.Lock()
	r.closed = true
	r.mu.Unlock()
	r.signal()
	r.wg.Wait()
	if err := r.record(r.done); err != nil {
		r.log.Warn("the next start will repeat some deletions of packs", "err", err)
	}
}

func (r *PackDeleter) run() {
	defer r.wg.Done()

	for range r.wake {
		r.mu.Lock()
		queue, closed := r.queue, r.closed
		r.queue = nil
		r.mu.Unlock()

		if closed {
			return
		}
		if len(queue) == 0 {
			continue
		}

		if last := queue[len(queue)-1].index; !r.execute(queue) {
			r.mu.Lock()
			r.queue = slices.Insert(r.queue, 0, deletion{index: last})
			r.mu.Unlock()
			time.AfterFunc(deletionRetry, r.signal)
		}
	}
}

// execute deletes the packs, and reports whether done has advanced. Until it has, acknowledgements
// carry the old index, so they do not count for any pack that may have been deleted.
func (r *PackDeleter) execute(queue []deletion) bool {
	mustRecord := false
	for _, d := range queue {
		if d.index <= r.done {
			continue
		}
		if r.noteDeletion(d) >= unrecordedMax || d.packs == nil { // the packs of skipped deletions are not known
			mustRecord = true
		}
		for some := range slices.Chunk(d.packs, deletionsPerLock) {
			r.deleteSome(some)
		}
	}

	last := queue[len(queue)-1].index
	if last <= r.done {
		return true
	}

	if mustRecord {
		if err := r.record(last); err != nil {
			r.log.Warn("cannot record the completed deletions of packs", "index", last, "err", err)
			return false
		}
	}

	r.packsMu.Lock()
	r.done = last
	close(r.advanced)
	r.advanced = make(chan struct{})
	r.packsMu.Unlock()
	return true
}

// noteDeletion adds the packs of d to the unrecorded ones, and returns how many there are.
func (r *PackDeleter) noteDeletion(d deletion) int {
	r.recordMu.Lock()
	defer r.recordMu.Unlock()
	for _, id := range d.packs {
		r.unrecorded[id] = d.index
	}
	return len(r.unrecorded)
}

// record durably notes that the deletions up to index must not be repeated. No directory of packs
// is synced first: a deleted file that reappears after a power loss is an intact pack, which is
// collected as an orphan.
func (r *PackDeleter) record(index uint64) error {
	r.recordMu.Lock()
	defer r.recordMu.Unlock()
	if index <= r.recorded {
		return nil
	}
	if err := durable.Replace(r.path, binary.LittleEndian.AppendUint64(nil, index)); err != nil {
		return fmt.Errorf("record the executed deletions of packs: %w", err)
	}
	r.recorded = index
	maps.DeleteFunc(r.unrecorded, func(_ pack.ID, deleted uint64) bool { return deleted <= index })
	return nil
}

// protect makes sure that a restart does not delete a pack that is about to be acknowledged with
// done. packsMu must be read-locked.
func (r *PackDeleter) protect(id pack.ID) error {
	r.recordMu.Lock()
	_, deleted := r.unrecorded[id]
	r.recordMu.Unlock()
	if !deleted {
		return nil
	}
	return r.record(r.done)
}

func (r *PackDeleter) deleteSome(ids []pack.ID) {
	r.packsMu.Lock()
	defer r.packsMu.Unlock()
	for _, id := range ids {
		if err := r.store.Delete(id); err != nil {
			r.log.Warn("cannot delete a pack", "pack", id, "err", err)
		}
	}
}

// Put stores a pack and returns the log index for its acknowledgement.
func (r *PackDeleter) Put(group ident.GroupID, id pack.ID, b []byte) (freed uint64, err error) {
	r.packsMu.RLock()
	defer r.packsMu.RUnlock()
	if err := r.store.Put(group, id, b); err != nil {
		return r.done, err
	}
	return r.done, r.protect(id)
}

// CheckSpace returns the error with which Put would refuse a new pack for lack of space, or nil if
// the pack is here already.
func (r *PackDeleter) CheckSpace(group ident.GroupID, ref pack.Ref) error {
	if r.store.Has(ref.ID) {
		return nil
	}
	return r.store.CheckSpace(group, int64(ref.Size))
}

// Has waits until deletions up to the log index atLeast are executed. It then reports which packs
// are here, and returns the log index for the acknowledgement.
func (r *PackDeleter) Has(ctx context.Context, ids []pack.ID, atLeast uint64) (have []bool, freed uint64, err error) {
	r.packsMu.RLock()
	for r.done < atLeast {
		news := r.advanced
		r.packsMu.RUnlock()
		select {
		case <-news:
		case <-ctx.Done():
			return nil, 0, fmt.Errorf("deletions up to log index %d are not carried out: %w", atLeast, ctx.Err())
		}
		r.packsMu.RLock()
	}
	defer r.packsMu.RUnlock()

	have = make([]bool, len(ids))
	for i, id := range ids {
		if have[i] = r.store.Has(id); !have[i] {
			continue
		}
		if err := r.protect(id); err != nil {
			return nil, 0, err
		}
	}

	return have, r.done, nil
}
