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

// Observer is notified of applied commands and restored snapshots. Its methods are called one at a
// time, with the State locked.
type Observer interface {
	Committed(s *meta.State, index uint64, r meta.Result)
	Restored(s *meta.State)

	// Take returns a function that acts on the notifications so far, and that is called without the
	// lock. present is false while the node is still replaying the Raft log.
	Take(present bool) (tell func())
}

// fsm is the Raft state machine. It applies commands to a meta.State and guards it for readers.
type fsm struct {
	observer Observer
	progress *catchUpTracker
	log      interface{ SetCommitted(index uint64) }

	delivering sync.Mutex    // held while the Observer notifies the node's replicas
	installing atomic.Uint64 // last entry in the snapshot that Raft restores next

	roster atomic.Pointer[meta.Roster] // copy of the State's Roster for Raft's heartbeats, which must not wait for mu

	mu      sync.RWMutex
	state   *meta.State
	index   uint64        // index of the last command applied
	err     error         // set if a command cannot be decoded; nothing is applied afterwards
	changed chan struct{} // closed at the next change
}

var _ raft.BatchingFSM = (*fsm)(nil)

// changedLocked wakes the waiters and publishes the Roster for lock-free readers.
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
			f.observer.Committed(f.state, l.Index, r)
			out[i] = r
		}
	}

	f.changedLocked()
	f.mu.Unlock()
	f.log.SetCommitted(logs[len(logs)-1].Index)
	f.deliver()
	return out
}

// deliver lets the Observer pass its pending notifications on to the node's replicas.
func (f *fsm) deliver() {
	f.delivering.Lock()
	defer f.delivering.Unlock()
	f.mu.RLock()
	tell := f.observer.Take(f.progress.caughtUp()) // Raft's goroutine adds notifications under this lock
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
	r.FirstWrite = meta.DecodeFirstWrite(l.Extensions)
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

// Read calls look with the State locked. look must not retain the State.
func (s *Server) Read(look func(*meta.State)) {
	s.fsm.mu.RLock()
	defer s.fsm.mu.RUnlock()
	look(s.fsm.state)
}

// View is like Server.Read, but returns the result of look.
func View[T any](s *Server, look func(*meta.State) T) T {
	s.fsm.mu.RLock()
	defer s.fsm.mu.RUnlock()
	return look(s.fsm.state)
}

// Try is like View for a function with two results, such as a value and an error.
func Try[A, B any](s *Server, look func(*meta.State) (A, B)) (A, B) {
	s.fsm.mu.RLock()
	defer s.fsm.mu.RUnlock()
	return look(s.fsm.state)
}

// Applied returns the index of the last applied command and, if the state machine has stopped, the
// reason.
func (s *Server) Applied() (uint64, error) {
	s.fsm.mu.RLock()
	defer s.fsm.mu.RUnlock()
	return s.fsm.index, s.fsm.err
}

// has reports whether the command at index has been applied.
func (f *fsm) has(index uint64) bool {
	f.mu.RLock()
	defer f.mu.RUnlock()
	return f.index >= index
}

// fail stops the state machine with err. No further commands are applied.
func (f *fsm) fail(err error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.err = err
	f.changedLocked()
}

// Wait calls done now and after each change of the State, until done returns true or an error, the
// state machine stops, or ctx is canceled.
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

// CommittedRoster returns the Roster of the State without waiting for its lock.
func (s *Server) CommittedRoster() meta.Roster { return *s.fsm.roster.Load() }
