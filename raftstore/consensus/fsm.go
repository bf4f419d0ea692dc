package consensus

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

// Observer is told of what was agreed. Its methods are called one at a time, with the State locked.
type Observer interface {
	Agreed(s *meta.State, index uint64, r meta.Result)
	Restored(s *meta.State)

	// Take returns what acts on all that, and is called without the lock. present is false while the node hears its past.
	Take(present bool) (tell func())
}

// fsm lets Raft drive a meta.State and others read it.
type fsm struct {
	observer Observer
	present  *present
	log      interface{ Agree(index uint64) }

	delivering sync.Mutex    // locked while the copies are told
	installing atomic.Uint64 // last entry in the snapshot that Raft restores next

	roster atomic.Pointer[meta.Roster] // of the State, for Raft's heartbeats, which must not wait for mu

	mu      sync.RWMutex
	state   *meta.State
	index   uint64        // of the last command applied
	err     error         // set when a command can not be understood; nothing is applied after it
	changed chan struct{} // closed at the next change
}

var _ raft.BatchingFSM = (*fsm)(nil)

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
			f.observer.Agreed(f.state, l.Index, r)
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
	tell := f.observer.Take(f.present.is()) // Raft's goroutine adds to it with the lock taken
	f.mu.RUnlock()
	tell()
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
	f.observer.Restored(s)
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

// Read calls look with the State, which must not be kept.
func (s *Server) Read(look func(*meta.State)) {
	s.fsm.mu.RLock()
	defer s.fsm.mu.RUnlock()
	look(s.fsm.state)
}

// View returns what look finds in the State.
func View[T any](s *Server, look func(*meta.State) T) T {
	s.fsm.mu.RLock()
	defer s.fsm.mu.RUnlock()
	return look(s.fsm.state)
}

// Try returns the two things that look finds in the State: a value and whether there is one, or an error.
func Try[A, B any](s *Server, look func(*meta.State) (A, B)) (A, B) {
	s.fsm.mu.RLock()
	defer s.fsm.mu.RUnlock()
	return look(s.fsm.state)
}

// Applied returns the index of the last command that was applied, and why no other will be.
func (s *Server) Applied() (uint64, error) {
	s.fsm.mu.RLock()
	defer s.fsm.mu.RUnlock()
	return s.fsm.index, s.fsm.err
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

// Wait returns when done says so of the State, or with its error, or when ctx ends.
func (s *Server) Wait(ctx context.Context, done func(*meta.State) (bool, error)) error {
	f := s.fsm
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

// AgreedRoster returns the Roster of the State without waiting for its lock.
func (s *Server) AgreedRoster() meta.Roster { return *s.fsm.roster.Load() }
