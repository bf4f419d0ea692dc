package consensus

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"github.com/weirstor/weir/raftstore/meta"
	"github.com/weirstor/weir/replicate/rpc"
	"github.com/weirstor/weir/target/backoff"
)

// leadership runs the leader's duties while this node is the leader.
type leadership struct {
	server *Server
	wg     sync.WaitGroup

	mu      sync.Mutex
	led     bool          // this leader has applied all entries of earlier leaders
	changed chan struct{} // closed when led changes
	end     chan struct{}
}

const leaderRetryDelay = 100 * time.Millisecond

// stop ends the leader's work. It must be called before Raft is shut down.
func (l *leadership) stop() {
	close(l.end)
	l.wg.Wait()
}

func (l *leadership) run() {
	cancel, done := func() {}, make(chan struct{})
	close(done)

	for {
		select {
		case leads := <-l.server.core.LeaderCh():
			cancel()
			<-done
			l.set(false)

			if leads {
				var ctx context.Context
				ctx, cancel = context.WithCancel(context.Background())
				done = make(chan struct{})
				go func() {
					defer close(done)
					l.lead(ctx)
				}()
			}
		case <-l.end:
			cancel()
			<-done
			l.set(false)
			return
		}
	}
}

// lead retries initLeader until it succeeds, and then runs the Lead hook until ctx is canceled.
func (l *leadership) lead(ctx context.Context) {
	for {
		err := l.server.initLeader()
		if err == nil {
			break
		}
		l.server.log.Info("taking the lead", "err", err)
		if backoff.Sleep(ctx, leaderRetryDelay) != nil {
			return
		}
	}

	if ctx.Err() != nil {
		return
	}

	l.set(true)
	l.server.log.Info("leading the cluster")
	l.server.hooks.Lead(ctx)
}

func (l *leadership) set(led bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.led != led {
		l.led = led
		close(l.changed)
		l.changed = make(chan struct{})
	}
}

func (l *leadership) ready() bool {
	l.mu.Lock()
	led := l.led
	l.mu.Unlock()
	return led && l.server.Elected()
}

// initLeader applies all entries committed by earlier leaders and then runs the InitLeader hook.
func (s *Server) initLeader() error {
	if err := s.Barrier(); err != nil {
		return fmt.Errorf("catching up: %w", err)
	}
	s.progress.lead()
	s.fsm.deliver()
	s.releaseVoteHold()
	return s.hooks.InitLeader()
}

// RequireLeader returns a NotLeader error unless this node is the leader. On a new leader it waits
// until the node is ready to serve requests.
func (s *Server) RequireLeader(ctx context.Context) error {
	for {
		s.lead.mu.Lock()
		led, changed := s.lead.led, s.lead.changed
		s.lead.mu.Unlock()

		if !s.Elected() {
			return s.NotLeader()
		}
		if led {
			return nil
		}

		select {
		case <-changed:
		case <-time.After(leaderRetryDelay): // check again that Raft still has this node as leader
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// ConfirmRefusal returns err, a rejection based on the local State, after verifying that this node
// is still the leader. Otherwise it returns NotLeader. A paused former leader could reject a
// request based on stale state, and a gateway that is told that it was replaced or has diverged
// stops accepting writes until an operator intervenes.
func (s *Server) ConfirmRefusal(err error) error {
	if err != nil && s.verifyLeader() != nil {
		return s.NotLeader()
	}
	return err
}

// NotLeader returns the error that redirects a caller to the leader.
func (s *Server) NotLeader() error {
	addr := s.LeaderAddress()
	if addr == s.Address() {
		addr = ""
	}
	return &rpc.NotLeader{Address: addr}
}

// Propose commits cmd through Raft and returns the result of applying it. After a NotLeader error
// it is unknown whether cmd took effect. Commands may be proposed again.
func (s *Server) Propose(cmd meta.Command) (meta.Result, error) {
	return s.ProposeCommit(cmd, meta.FirstWrite{})
}

// ProposeCommit is Propose for a commit. Each node finds first in the command's meta.Result.
func (s *Server) ProposeCommit(cmd meta.Command, first meta.FirstWrite) (meta.Result, error) {
	if !s.calls.begin() {
		return meta.Result{}, s.NotLeader()
	}
	defer s.calls.end()

	f := s.core.ApplyLog(raft.Log{Data: meta.Encode(cmd), Extensions: first.Encode()}, ProposeTimeout)
	if err := s.hooks.Proposed(cmd.Kind()); err != nil {
		return meta.Result{}, err
	}

	if err := s.calls.outcome(f.Error); err != nil {
		if errors.Is(err, raft.ErrEnqueueTimeout) {
			return meta.Result{}, fmt.Errorf("%w: %w", rpc.ErrNoQuorum, err)
		}
		s.log.Debug("proposal failed", "kind", cmd.Kind(), "err", err)
		return meta.Result{}, s.NotLeader()
	}

	r, ok := f.Response().(meta.Result)
	if !ok {
		return meta.Result{}, fmt.Errorf("answer to a proposal is a %T", f.Response())
	}
	return r, r.Err
}

// Consistent returns nil if this node is the verified leader and has applied all committed entries,
// so that reads of its State are up to date.
func (s *Server) Consistent(ctx context.Context) error {
	if err := s.RequireLeader(ctx); err != nil {
		return err
	}
	if err := s.verifyLeader(); err != nil {
		return s.NotLeader()
	}
	return nil
}

// For startPatience after its start, a node checks at intervals of startPause whether it leads.
const (
	startPatience = 3 * time.Second
	startPause    = 10 * time.Millisecond
)

// AwaitReplay lets the only node of a cluster apply its log after a start, so that a caller does not
// take an empty list for the truth. A node with peers does not wait, because its status
// is needed most when it finds no majority.
func (s *Server) AwaitReplay(ctx context.Context) error {
	for time.Since(s.began) < startPatience && !s.Leading() {
		members := s.Members()
		if len(members) != 1 || string(members[0].ID) != s.ID() {
			return nil
		}
		if err := backoff.Sleep(ctx, startPause); err != nil {
			return err
		}
	}
	return nil
}

// Leading reports whether this node is the leader and is ready to serve requests.
func (s *Server) Leading() bool { return s.lead.ready() }

// LeaderAddress returns the leader's address, or "" if no leader is known.
func (s *Server) LeaderAddress() string {
	if !s.Running() {
		return ""
	}
	addr, _ := s.core.LeaderWithID()
	return string(addr)
}

// Elected reports whether Raft has this node as the leader, ready or not.
func (s *Server) Elected() bool { return s.Running() && s.core.State() == raft.Leader }

// Barrier waits until all earlier proposals have been applied.
func (s *Server) Barrier() error {
	return s.calls.await(func() raft.Future { return s.core.Barrier(ProposeTimeout) })
}

// CurrentTerm returns Raft's term.
func (s *Server) CurrentTerm() uint64 { return s.core.CurrentTerm() }

// TransferLead makes one attempt to transfer leadership to a member.
func (s *Server) TransferLead(to raft.Server) error {
	return s.calls.await(func() raft.Future { return s.core.LeadershipTransferToServer(to.ID, to.Address) })
}

// verifyLeader returns nil if a majority still recognizes this node as the leader.
func (s *Server) verifyLeader() error { return s.calls.await(s.core.VerifyLeader) }
