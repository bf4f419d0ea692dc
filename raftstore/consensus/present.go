package consensus

import (
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"github.com/weirstor/weir/raftstore/raftdisk"
	"github.com/weirstor/weir/target/backoff"
)

// present tells whether a node has applied what its cluster had agreed on when a leader last named that. A node that has just started, or
// was away, hears history again: by the past, disks follow that were let go since, whose hosts run.
type present struct {
	mu      sync.Mutex
	reached bool
	target  uint64        // index that a leader has named as committed; 0: none since the node last lagged
	named   chan struct{} // has one: there is a target

	heard time.Time // the last request of a leader
	fresh time.Time // from when on requests are not of before an absence
}

const (
	absentAfter = 5 * time.Second // without a request: leaders send some each second
	staleTime   = time.Second     // for requests that waited for a node that stood still
)

func newPresent() *present { return &present{named: make(chan struct{}, 1)} }

// hear takes in a leader's request. A leader knows what is committed once an entry of its own term is; and one that sends less than it names
// as committed has more for this node.
func (p *present) hear(m *raft.AppendEntriesRequest, log *raftdisk.Store) {
	commit, now := m.LeaderCommitIndex, time.Now()
	p.mu.Lock()
	defer p.mu.Unlock()
	if !p.heard.IsZero() && max(now.Sub(p.heard), now.Round(0).Sub(p.heard.Round(0))) > absentAfter { // a machine may stand still with its clock
		p.reached, p.target, p.fresh = false, 0, now.Add(staleTime)
	}
	p.heard = now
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

// wants returns the index that is to be reached; 0: none is known, or it was reached.
func (p *present) wants() uint64 {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.reached {
		return 0
	}
	return p.target
}

// reach says that what was agreed on up to index is applied.
func (p *present) reach(index uint64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.reached = p.reached || p.target > 0 && index >= p.target
}

// lead says that this node leads, and has applied all that was agreed on before.
func (p *present) lead() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.reached = true
}

func (p *present) is() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.reached
}

const (
	presentInterval = 20 * time.Millisecond // how often a node that lags looks whether it still does
	agreedInterval  = 2 * time.Second       // how often it is made durable what the cluster has agreed on
)

// keepPresent tells the node's copies of what was agreed on whenever the node has come to the present.
func (s *Server) keepPresent() {
	save := time.NewTicker(agreedInterval)
	defer save.Stop()
	for {
		select {
		case <-s.ctx.Done():
			return
		case <-save.C:
			if err := s.wal.SaveAgreed(); err != nil {
				s.log.Warn("what the cluster has agreed on is not noted", "err", err)
			}
		case <-s.present.named:
			s.catchUp()
		}
	}
}

// catchUp waits until the node has applied what a leader has named.
func (s *Server) catchUp() {
	for to := s.present.wants(); to > 0; to = s.present.wants() {
		if s.core.AppliedIndex() >= to && s.fsm.has(s.lastCommand(to)) {
			s.present.reach(to)
			s.fsm.deliver()
			s.trustFolder()
		} else if backoff.Sleep(s.ctx, presentInterval) != nil {
			return
		}
	}
}

// trustFolder ends the doubt whether the node's folder is its newest state.
func (s *Server) trustFolder() {
	if err := s.doubt.end(s.folder.Path(OriginFile)); err != nil {
		s.log.Warn("this node does not vote yet", "err", err)
	}
}

// lastCommand returns the index of the last command up to an entry, as far as the log has them; the State is told of commands alone.
func (s *Server) lastCommand(index uint64) uint64 {
	var l raft.Log
	for ; index > 0 && s.wal.GetLog(index, &l) == nil; index-- {
		if l.Type == raft.LogCommand {
			return index
		}
	}
	return 0
}

// CaughtUp reports whether the node has applied what a leader last named as agreed.
func (s *Server) CaughtUp() bool { return s.present.is() }
