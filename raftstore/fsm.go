package raftstore

import (
	"context"
	"errors"
	"fmt"
	"io"
	"sync"
	"sync/atomic"

	"github.com/hashicorp/raft"
	"github.com/weirstor/weir/raftstore/meta"
)

// fsm lets Raft drive a meta.State and others read it.
type fsm struct {
	local *local // told of what was agreed
	log   interface{ Agree(index uint64) }

	delivering sync.Mutex    // held while the copies are told
	installing atomic.Uint64 // last entry in the snapshot that Raft restores next

	roster atomic.Pointer[meta.Roster] // of the State, for Raft's heartbeats, which must not wait for mu

	mu      sync.RWMutex
	state   *meta.State
	index   uint64        // of the last command applied
	err     error         // set when a command can not be understood; nothing is applied after it
	changed chan struct{} // closed at the next change
}

var _ raft.BatchingFSM = (*fsm)(nil)

func newFSM(l *local, log interface{ Agree(index uint64) }) *fsm {
	l.state = meta.New()
	f := &fsm{local: l, log: log, state: l.state, changed: make(chan struct{})}
	f.roster.Store(&meta.Roster{})
	return f
}

// changedLocked tells those who wait, or look without the lock.
func (f *fsm) changedLocked() {
	roster := f.state.Roster()
	f.roster.Store(&roster)
	close(f.changed)
	f.changed = make(chan struct{})
}

// Apply implements raft.FSM.
func (f *fsm) Apply(l *raft.Log) any { return f.ApplyBatch([]*raft.Log{l})[0] }

// ApplyBatch implements raft.BatchingFSM. The response to a command is its meta.Result.
func (f *fsm) ApplyBatch(logs []*raft.Log) []any {
	out := make([]any, len(logs))
	f.mu.Lock()
	for i, l := range logs {
		if l.Type == raft.LogCommand {
			r := f.applyLocked(l)
			f.local.agreed(f.state, l.Index, r)
			out[i] = r
		}
	}
	f.changedLocked()
	f.mu.Unlock()
	f.log.Agree(logs[len(logs)-1].Index)
	f.deliver()
	return out
}

// deliver hands over to the node's copies what they may know.
func (f *fsm) deliver() {
	f.delivering.Lock()
	defer f.delivering.Unlock()
	f.mu.RLock()
	n := f.local.take() // Raft's goroutine adds to it with the lock held
	f.mu.RUnlock()
	f.local.tell(n)
}

func (f *fsm) applyLocked(l *raft.Log) meta.Result {
	if f.err != nil {
		return meta.Result{Err: f.err}
	}
	r := f.state.Apply(l.Index, l.Data)
	if errors.Is(r.Err, meta.ErrBadEncoding) {
		f.err = fmt.Errorf("log entry %d: %w; this build is too old for the cluster", l.Index, r.Err)
	}
	f.index = l.Index
	return r
}

// Snapshot implements raft.FSM.
func (f *fsm) Snapshot() (raft.FSMSnapshot, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.err != nil {
		return nil, f.err
	}
	return snapshot{f.state.Clone()}, nil
}

// Restore implements raft.FSM.
func (f *fsm) Restore(r io.ReadCloser) error {
	s, err := meta.Restore(r)
	if err = errors.Join(err, r.Close()); err != nil {
		return err
	}
	f.mu.Lock()
	f.state, f.err = s, nil
	f.index = max(f.index, f.installing.Load())
	f.local.restored(s)
	f.changedLocked()
	f.mu.Unlock()
	f.deliver()
	return nil
}

type snapshot struct{ state *meta.State }

// Persist implements raft.FSMSnapshot.
func (s snapshot) Persist(sink raft.SnapshotSink) error {
	if _, err := s.state.WriteTo(sink); err != nil {
		return errors.Join(err, sink.Cancel())
	}
	return sink.Close()
}

// Release implements raft.FSMSnapshot.
func (snapshot) Release() {}

// read calls look with the State, which must not be kept.
func (f *fsm) read(look func(*meta.State)) {
	f.mu.RLock()
	defer f.mu.RUnlock()
	look(f.state)
}

// view returns what look finds in the State.
func view[T any](f *fsm, look func(*meta.State) T) T {
	f.mu.RLock()
	defer f.mu.RUnlock()
	return look(f.state)
}

// try returns the two things that look finds in the State: a value and whether there is one, or an error.
func try[A, B any](f *fsm, look func(*meta.State) (A, B)) (A, B) {
	f.mu.RLock()
	defer f.mu.RUnlock()
	return look(f.state)
}

func (f *fsm) applied() (uint64, error) {
	f.mu.RLock()
	defer f.mu.RUnlock()
	return f.index, f.err
}

// has reports whether a command was applied.
func (f *fsm) has(index uint64) bool {
	f.mu.RLock()
	defer f.mu.RUnlock()
	return f.index >= index
}

// fail has nothing applied any more.
func (f *fsm) fail(err error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.err = err
	f.changedLocked()
}

// wait returns when done says so of the State, or with its error, or when ctx ends.
func (f *fsm) wait(ctx context.Context, done func(*meta.State) (bool, error)) error {
	for {
		f.mu.RLock()
		ok, err := done(f.state)
		broken, changed := f.err, f.changed
		f.mu.RUnlock()
		if ok || err != nil {
			return err
		}
		if broken != nil {
			return broken
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}
