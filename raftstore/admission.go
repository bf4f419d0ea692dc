package raftstore

import (
	"context"
	"errors"
	"os"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/raft"
	"github.com/weirstor/weir/raftstore/meta"
	"github.com/weirstor/weir/raftstore/rights"
)

// adriftAfter is how long a node hears no leader before it doubts its own list of members.
const adriftAfter = 5 * time.Second

// admission tells whose certificate counts at this node, for every protocol of the port. Safe for concurrent use.
type admission struct {
	n       *Node
	started time.Time
	seen    seenKeys

	mu      sync.Mutex
	noted   meta.Roster                // as the node knew it when it stopped; zero once it has caught up
	excused map[meta.KeyHash]time.Time // nodes that were let in while this one was adrift, and when last
}

func newAdmission(n *Node) *admission {
	a := &admission{n: n, started: time.Now(), excused: map[meta.KeyHash]time.Time{}}
	if f, err := os.Open(n.path(groupNotes)); err == nil {
		defer f.Close()
		if s, err := meta.Restore(f); err == nil {
			a.noted = s.Roster()
		}
	}
	return a
}

// roster is the newest that the node knows. Behind a start its State is that of the last snapshot until there is a leader, and a
// revoked key must not count again for that time.
func (a *admission) roster() meta.Roster {
	caughtUp := a.n.present.is()
	r := *a.n.fsm.roster.Load()
	a.mu.Lock()
	defer a.mu.Unlock()
	if caughtUp {
		a.noted = meta.Roster{}
	}
	if a.noted.Version() > r.Version() {
		return a.noted
	}
	return r
}

// known reports whether a name is a member's, or that of a gateway that has held a group. Members are those of Raft's
// configuration, which a node has from its start on.
func (a *admission) known(b meta.Bearer) bool {
	switch b.Role {
	case rights.Node:
		return slices.ContainsFunc(a.n.members(), func(m raft.Server) bool { return memberName(m) == b.Name })
	case rights.Gateway:
		return view(a.n.fsm, func(s *meta.State) bool { return len(s.HeldBy(b.Name)) > 0 })
	}
	return false
}

// current reports whether the node has a leader, and has applied what that one has agreed on.
func (a *admission) current() bool { return a.n.present.is() && a.n.LeaderAddress() != "" }

// judge asks rights.Admit by what this node knows, and remembers a key that it accepts.
func (a *admission) judge(who identity, joining bool) error {
	if who.key.Hash == a.n.self.key.Hash {
		return nil
	}
	listed, err := rights.Admit(a.roster(), rights.Peer{Key: who.key, Authority: a.n.self.issuer, Joining: joining,
		Known: func() bool { return a.known(who.key.Bearer) }})
	if err == nil && !listed && a.current() {
		a.seen.add(who.key)
	}
	return err
}

// call admits the caller of a method. A refusal that may come of being behind is left to the leader.
func (a *admission) call(ctx context.Context, who identity, joining bool) error {
	err := a.judge(who, joining)
	switch {
	case err == nil || errors.Is(err, rights.ErrRevoked):
		return err
	case a.stillExcused(who):
		return nil
	case errors.Is(err, rights.ErrRemoved):
		return err
	}
	if err := a.n.consistent(ctx); err != nil {
		return err
	}
	if errors.Is(err, rights.ErrUnlisted) {
		if err := a.n.registrar.lookFor(ctx); err != nil {
			return err
		}
	}
	return a.judge(who, joining)
}

// peer admits a node to Raft, and to saying where it is. A node that is new, or was away while the members changed, does not know
// the leader that would tell it. So while it hears none, it lets in every node that it does not know as revoked.
func (a *admission) peer(who identity) error {
	if a.n.where.raft.Load() == nil {
		return errors.New("the node is starting")
	}
	err := a.judge(who, false)
	if err == nil || errors.Is(err, rights.ErrRevoked) || who.role != roleNode {
		return err
	}
	if a.adrift() {
		a.mu.Lock()
		a.excused[who.key.Hash] = time.Now()
		a.mu.Unlock()
	}
	if a.stillExcused(who) {
		return nil
	}
	return err
}

// raft is peer for a connection that speaks Raft.
func (a *admission) raft(conn *branchConn) error {
	err := a.peer(conn.peer)
	if errors.Is(err, rights.ErrRevoked) || errors.Is(err, rights.ErrRemoved) {
		a.n.opt.Audit.Refused(conn.change("raft", "cluster"), err)
	}
	return err
}

func (a *admission) adrift() bool {
	r := a.n.raft
	return len(a.n.members()) == 0 || r.State() != raft.Leader && min(time.Since(a.started), time.Since(r.LastContact())) > adriftAfter
}

// stillExcused reports whether a node that was let in unknown leads, or may be about to.
func (a *admission) stillExcused(who identity) bool {
	_, id := a.n.raft.LeaderWithID()
	a.mu.Lock()
	defer a.mu.Unlock()
	at, ok := a.excused[who.key.Hash]
	if ok && who.role == roleNode && (memberName(raft.Server{ID: id}) == who.name || id == "" && time.Since(at) < adriftAfter) {
		return true
	}
	delete(a.excused, who.key.Hash)
	return false
}
