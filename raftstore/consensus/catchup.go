package consensus

import (
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"github.com/weirstor/weir/raftstore/raftdisk"
	"github.com/weirstor/weir/target/backoff"
)

// catchUpTracker tracks whether the node has caught up, that is, has applied the commit index that
// a leader reported. A node that has just started or was offline replays old entries, and must not
// act on them: it could write to a standby disk that has since been detached and is in use by a
// host.
type catchUpTracker struct {
	mu      sync.Mutex
	reached bool
	target  uint64        // the leader's commit index; 0 if none was received since the node fell behind
	named   chan struct{} // signaled when target is set

	lastRequest time.Time // time of the last request from a leader
	fresh       time.Time // requests before this time may have been queued during an absence
}

const (
	absentAfter = 5 * time.Second // time without requests that counts as an absence; leaders send every second
	staleTime   = time.Second     // time to drain the requests that queued up while the node was paused
)

func newCatchUpTracker() *catchUpTracker { return &catchUpTracker{named: make(chan struct{}, 1)} }

// observe updates p from a leader's request. A leader's commit index is reliable only once it
// points to an entry of the leader's own term. If the commit index is beyond the entries sent, this
// node is behind.
func (p *catchUpTracker) observe(m *raft.AppendEntriesRequest, log *raftdisk.Store) {
	commit, now := m.LeaderCommitIndex, time.Now()
	p.mu.Lock()
	defer p.mu.Unlock()

	if !p.lastRequest.IsZero() && max(now.Sub(p.lastRequest), now.Round(0).Sub(p.lastRequest.Round(0))) > absentAfter { // the monotonic clock may stop while a machine is paused
		p.reached, p.target, p.fresh = false, 0, now.Add(staleTime)
	}

	p.lastRequest = now
	if p.reached && commit > m.PrevLogEntry+uint64(len(m.Entries)) {
		p.reached, p.target = false, 0
	}

	if !p.reached && p.target == 0 && commit > 0 && now.After(p.fresh) && termAt(commit, m, log) == m.Term {
		p.target = commit
		select {
		case p.named <- struct{}{}:
		default:
		}
	}
}

// pendingIndex returns the index that the node must apply to catch up, or 0 if that is unknown or
// already applied.
func (p *catchUpTracker) pendingIndex() uint64 {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.reached {
		return 0
	}
	return p.target
}

// reach records that all entries up to index have been applied.
func (p *catchUpTracker) reach(index uint64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.reached = p.reached || p.target > 0 && index >= p.target
}

// lead marks the node as caught up because it is the leader and has applied all earlier entries.
func (p *catchUpTracker) lead() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.reached = true
}

func (p *catchUpTracker) caughtUp() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.reached
}

const (
	catchUpInterval = 20 * time.Millisecond // how often a lagging node checks whether it has caught up
	agreedInterval  = 2 * time.Second       // how often the commit index is persisted
)

// catchUpLoop notifies the node's replicas each time the node catches up, and periodically persists
// the commit index.
func (s *Server) catchUpLoop() {
	save := time.NewTicker(agreedInterval)
	defer save.Stop()

	for {
		select {
		case <-s.ctx.Done():
			return
		case <-save.C:
			if err := s.wal.SaveCommitted(); err != nil {
				s.log.Warn("the committed index of the cluster could not be saved", "err", err)
			}
		case <-s.progress.named:
			s.catchUp()
		}
	}
}

// catchUp waits until the node has applied the leader's commit index, and then delivers the pending
// notifications.
func (s *Server) catchUp() {
	for to := s.progress.pendingIndex(); to > 0; to = s.progress.pendingIndex() {
		if s.hasApplied(to) {
			s.progress.reach(to)
			s.fsm.deliver()
			s.releaseVoteHold()
		} else if backoff.Sleep(s.ctx, catchUpInterval) != nil {
			return
		}
	}
}

// hasApplied reports whether the State includes all entries up to index. Raft's own applied index
// also counts the entries that are only queued for the state machine.
func (s *Server) hasApplied(index uint64) bool {
	return s.core.AppliedIndex() >= index && s.fsm.has(s.lastCommand(index))
}

// releaseVoteHold lets the node vote again if its data directory was a copy. See voteHold.
func (s *Server) releaseVoteHold() {
	if err := s.voteHold.end(s.dataDir.Path(OriginFile)); err != nil {
		s.log.Warn("this node does not vote yet", "err", err)
	}
}

// lastCommand returns the index of the last command at or before index, or 0 if the log has none.
// The state machine tracks only commands, not other kinds of entries.
func (s *Server) lastCommand(index uint64) uint64 {
	var l raft.Log
	for ; index > 0 && s.wal.GetLog(index, &l) == nil; index-- {
		if l.Type == raft.LogCommand {
			return index
		}
	}
	return 0
}

// CaughtUp reports whether the node has applied the commit index that a leader reported.
func (s *Server) CaughtUp() bool { return s.progress.caughtUp() }
