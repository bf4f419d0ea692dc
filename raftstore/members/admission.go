package members

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"github.com/weirstor/weir/raftstore/consensus"
	"github.com/weirstor/weir/raftstore/meta"
	"github.com/weirstor/weir/raftstore/port"
	"github.com/weirstor/weir/raftstore/rights"
)

// Admission tells whose certificate counts at this node, for every protocol of the port. Safe for concurrent use.
type Admission struct {
	raft      *consensus.Server
	registrar *registrar
	audit     port.Audit
	seen      seenKeys

	mu      sync.Mutex
	noted   meta.Roster                // as the node knew it when it stopped; zero once it has caught up
	excused map[meta.KeyHash]time.Time // nodes that were let in while this one was adrift, and when last
}

// roster is the newest that the node knows. After a start its State is that of the last snapshot until there is a leader, and a
// revoked key must not count again for that time.
func (a *Admission) roster() meta.Roster {
	caughtUp := a.raft.CaughtUp()
	r := a.raft.AgreedRoster()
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

// known reports whether a name is a member's, or that of a gateway that has owned a group. Members are those of Raft's
// configuration, which a node has from its start on.
func (a *Admission) known(b meta.Bearer) bool {
	switch b.Role {
	case rights.Node:
		return slices.ContainsFunc(a.raft.Members(), func(m raft.Server) bool { return port.NodeName(m) == b.Name })
	case rights.Gateway:
		return consensus.View(a.raft, func(s *meta.State) bool { return len(s.OwnedBy(b.Name)) > 0 })
	}
	return false
}

// current reports whether the node has a leader, and has applied what that one has agreed on.
func (a *Admission) current() bool { return a.raft.CaughtUp() && a.raft.LeaderAddress() != "" }

// judge asks rights.Admit by what this node knows, and remembers a key that it accepts.
func (a *Admission) judge(who port.Identity, joining bool) error {
	if who.Key.Hash == a.raft.Identity().Key.Hash {
		return nil
	}
	listed, err := rights.Admit(a.roster(), rights.Peer{Key: who.Key, Authority: a.raft.Identity().Issuer, Joining: joining,
		Known: func() bool { return a.known(who.Key.Bearer) }})
	if err == nil && !listed && a.current() {
		a.seen.add(who.Key)
	}
	return err
}

// Call admits the caller of a method. A refusal that may come of lagging is left to the leader.
func (a *Admission) Call(ctx context.Context, who port.Identity, joining bool) error {
	err := a.judge(who, joining)
	switch {
	case err == nil || errors.Is(err, rights.ErrRevoked):
		return err
	case a.stillExcused(who):
		return nil
	case errors.Is(err, rights.ErrRemoved):
		return err
	}
	if err := a.raft.Consistent(ctx); err != nil {
		return err
	}
	if errors.Is(err, rights.ErrUnlisted) {
		if err := a.registrar.LookFor(ctx); err != nil {
			return err
		}
	}
	return a.judge(who, joining)
}

// Peer admits a node to Raft, and to saying where it is. A node that is new, or was away while the members changed, does not know
// the leader that would tell it. So while it hears none, it lets in every node that it does not know as revoked.
func (a *Admission) Peer(who port.Identity) error {
	if !a.raft.Running() {
		return errors.New("the node is starting")
	}
	err := a.judge(who, false)
	if err == nil || errors.Is(err, rights.ErrRevoked) || who.Role != rights.Node {
		return err
	}
	if a.raft.Adrift() {
		a.mu.Lock()
		a.excused[who.Key.Hash] = time.Now()
		a.mu.Unlock()
	}
	if a.stillExcused(who) {
		return nil
	}
	return err
}

// Stream is peer for a connection that speaks Raft.
func (a *Admission) Stream(conn *port.Conn) error {
	err := a.Peer(conn.Peer)
	if errors.Is(err, rights.ErrRevoked) || errors.Is(err, rights.ErrRemoved) {
		a.audit.Refused(conn.Change("raft", "cluster"), err)
	}
	return err
}

// stillExcused reports whether a node that was let in unknown leads, or may be about to.
func (a *Admission) stillExcused(who port.Identity) bool {
	_, id := a.raft.Core().LeaderWithID()
	a.mu.Lock()
	defer a.mu.Unlock()
	at, ok := a.excused[who.Key.Hash]
	if ok && who.Role == rights.Node && (port.NodeName(raft.Server{ID: id}) == who.Name || id == "" && time.Since(at) < consensus.AdriftAfter) {
		return true
	}
	delete(a.excused, who.Key.Hash)
	return false
}

const seenKeysMax = 4096

// seenKeys are the keys that this node has accepted while the roster did not list them, for the leader to list. Safe for
// concurrent use.
type seenKeys struct {
	mu   sync.Mutex
	keys []meta.Key
}

func (s *seenKeys) add(k meta.Key) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.keys) < seenKeysMax && !slices.Contains(s.keys, k) {
		s.keys = append(s.keys, k)
	}
}

func (s *seenKeys) list() []meta.Key {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Clone(s.keys)
}
