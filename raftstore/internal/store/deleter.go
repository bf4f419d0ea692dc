package store

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"slices"
	"sync"
	"time"

	"github.com/weirstor/weir/intercept/durable"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/replicate/pack"
)

// PackDeleter deletes wire packs in log order, and stores and looks up packs consistently with those deletions. See the
// package comment.
type PackDeleter struct {
	store packStore
	path  string // the file that stores done, as 8 bytes in little-endian order
	log   *slog.Logger

	// packsMu is read-locked from before a pack is stored or looked up until done has been read for the acknowledgement. It is
	// write-locked while packs are deleted and while done advances.
	packsMu  sync.RWMutex
	done     uint64        // log index up to which deletions have been executed; durable
	advanced chan struct{} // closed when done advances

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
	// deletionRetry is the delay before retrying to record deletions as done. The likely cause of a failure is a full disk.
	deletionRetry = time.Second
)

func openPackDeleter(path string, store packStore, log *slog.Logger) (*PackDeleter, error) {
	r := &PackDeleter{store: store, path: path, log: log, wake: make(chan struct{}, 1), advanced: make(chan struct{})}
	b, err := os.ReadFile(path)
	switch {
	case errors.Is(err, os.ErrNotExist):
	case err != nil:
		return nil, err
	case len(b) != 8:
		log.Warn("the record of executed deletions is damaged; they are repeated", "file", path, "bytes", len(b))
	default:
		r.done = binary.LittleEndian.Uint64(b)
	}
	r.wg.Add(1)
	go r.run()
	return r, nil
}

// delete queues the deletion in the log entry at index. A deletion that was already executed is ignored.
func (r *PackDeleter) delete(index uint64, packs []pack.ID) {
	r.mu.Lock()
	r.queue = append(r.queue, deletion{index, packs})
	r.mu.Unlock()
	r.signal()
}

// skip marks all deletions up to index as done, because the State was restored from a snapshot. The packs that they named
// may still be here. They are intact, and are collected later as orphans.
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

// execute deletes the packs, and reports whether the new log index was recorded. Until it is, acknowledgements carry the old
// index, so they do not count for any pack that may have been deleted.
func (r *PackDeleter) execute(queue []deletion) bool {
	for _, d := range queue {
		if d.index <= r.done {
			continue
		}
		for len(d.packs) > 0 {
			n := min(len(d.packs), deletionsPerLock)
			r.deleteSome(d.packs[:n])
			d.packs = d.packs[n:]
		}
	}
	last := queue[len(queue)-1].index
	if last <= r.done {
		return true
	}
	// No directory is synced before done advances. A deleted file that reappears after a power loss is an intact pack, and
	// either done is still before its deletion or the pack is an orphan.
	if err := durable.Replace(r.path, binary.LittleEndian.AppendUint64(nil, last)); err != nil {
		r.log.Warn("deletions are not recorded as done", "index", last, "err", err)
		return false
	}
	r.packsMu.Lock()
	r.done = last
	close(r.advanced)
	r.advanced = make(chan struct{})
	r.packsMu.Unlock()
	return true
}

func (r *PackDeleter) deleteSome(ids []pack.ID) {
	r.packsMu.Lock()
	defer r.packsMu.Unlock()
	for _, id := range ids {
		if err := r.store.Delete(id); err != nil {
			r.log.Warn("delete pack", "pack", id, "err", err)
		}
	}
}

// Put stores a pack and returns the log index for its acknowledgement.
func (r *PackDeleter) Put(group ident.GroupID, id pack.ID, b []byte) (freed uint64, err error) {
	r.packsMu.RLock()
	defer r.packsMu.RUnlock()
	return r.done, r.store.Put(group, id, b)
}

// Has waits until deletions up to the log index atLeast are executed. It then reports which packs are here, and returns the
// log index for the acknowledgement.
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
		have[i] = r.store.Has(id)
	}
	return have, r.done, nil
}
