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

// Admission decides whether this node accepts a peer's certificate, for every protocol on the port.
// It is safe for concurrent use.
type Admission struct {
	raft      *consensus.Server
	registrar *registrar
	audit     port.Audit
	seen      seenKeys
	restored  meta.Roster // from a backup; its revocations apply even before they are committed

	mu          sync.Mutex
	savedRoster meta.Roster                // the roster saved before the node last stopped; zero once it has caught up
	provisional map[meta.KeyHash]time.Time // unknown nodes admitted while this one was adrift, with the latest time
}

// roster returns the newest roster that the node knows. After a restart, the State stays at the
// last snapshot until there is a leader. The saved roster prevents a revoked key from being
// accepted again during that time.
func (a *Admission) roster() meta.Roster {
	caughtUp := a.raft.CaughtUp()
	r := a.raft.CommittedRoster()
	a.mu.Lock()
	defer a.mu.Unlock()
	if caughtUp {
		a.savedRoster = meta.Roster{}
	}
	if a.savedRoster.Version() > r.Version() {
		return a.savedRoster
	}
	return r
}

// rosterFor returns the roster that decides about a key.
func (a *Admission) rosterFor(k meta.Key) meta.Roster {
	r := a.roster()
	_, listed := r.Find(k)
	if saved, _ := a.restored.Find(k); !listed && saved.Standing == meta.Revoked {
		return a.restored
	}
	return r
}

// known reports whether b is a member, or a gateway that has owned a group. Members are taken from
// Raft's configuration, which is available as soon as the node starts.
func (a *Admission) known(b meta.Subject) bool {
	switch b.Role {
	case rights.Node:
		return slices.ContainsFunc(a.raft.Members(), func(m raft.Server) bool { return port.NodeName(m) == b.Name })
	case rights.Gateway:
		return consensus.View(a.raft, func(s *meta.State) bool { return len(s.OwnedBy(b.Name)) > 0 })
	}
	return false
}

// current reports whether the node has a leader and has caught up with it.
func (a *Admission) current() bool { return a.raft.CaughtUp() && a.raft.LeaderAddress() != "" }

// admit calls rights.Admit with this node's local knowledge, and remembers an accepted key that the
// roster does not list.
func (a *Admission) admit(who port.Identity, joining bool) error {
	if who.Key.Hash == a.raft.Identity().Key.Hash {
		return nil
	}

	listed, err := rights.Admit(a.rosterFor(who.Key), rights.Peer{
		Key:       who.Key,
		Authority: a.raft.Identity().Issuer,
		Joining:   joining,
		Known:     func() bool { return a.known(who.Key.Subject) },
	})
	if err == nil && !listed && a.current() {
		a.seen.add(who.Key)
	}
	return err
}

// Call checks the certificate of an RPC caller. If a rejection might be due to this node lagging,
// the caller is redirected to the leader, which decides.
func (a *Admission) Call(ctx context.Context, who port.Identity, joining bool) error {
	err := a.admit(who, joining)
	switch {
	case err == nil || errors.Is(err, rights.ErrRevoked):
		return err
	case a.stillProvisional(who):
		return nil
	case errors.Is(err, rights.ErrRemoved):
		return err
	}

	if err := a.raft.Consistent(ctx); err != nil {
		return err
	}

	if errors.Is(err, rights.ErrUnlisted) {
		if err := a.registrar.QueryKeys(ctx); err != nil {
			return err
		}
	}

	return a.admit(who, joining)
}

// Peer checks the certificate of a node that sends Raft traffic or reports its address. A node that
// is new, or was offline during a membership change, may not know the very leader that would update
// it. While it has no leader, it therefore admits every node that it does not know to be revoked.
func (a *Admission) Peer(who port.Identity) error {
	if !a.raft.Running() {
		return errors.New("the node is starting")
	}

	err := a.admit(who, false)
	if err == nil || errors.Is(err, rights.ErrRevoked) || who.Role != rights.Node {
		return err
	}

	if a.raft.Isolated() {
		a.mu.Lock()
		a.provisional[who.Key.Hash] = time.Now()
		a.mu.Unlock()
	}

	if a.stillProvisional(who) {
		return nil
	}
	return err
}

// Stream is Peer for a Raft connection. It records revoked and removed peers in the audit log.
func (a *Admission) Stream(conn *port.Conn) error {
	err := a.Peer(conn.Peer)
	if errors.Is(err, rights.ErrRevoked) || errors.Is(err, rights.ErrRemoved) {
		a.audit.Refused(conn.Change("raft", "cluster"), err)
	}
	return err
}

// stillProvisional reports whether an unknown node that Peer admitted is now the leader, or may be
// about to become it.
func (a *Admission) stillProvisional(who port.Identity) bool {
	_, id := a.raft.Core().LeaderWithID()
	a.mu.Lock()
	defer a.mu.Unlock()
	at, ok := a.provisional[who.Key.Hash]
	if ok && who.Role == rights.Node && (port.NodeName(raft.Server{ID: id}) == who.Name || id == "" && time.Since(at) < consensus.IsolatedAfter) {
		return true
	}
	delete(a.provisional, who.Key.Hash)
	return false
}

const seenKeysMax = 4096

// seenKeys collects the unlisted keys that this node has accepted, so that the leader can add them
// to the roster. It is safe for concurrent use.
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
