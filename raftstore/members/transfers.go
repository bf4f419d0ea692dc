package members

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"github.com/weirstor/weir/raftstore/consensus"
	"github.com/weirstor/weir/raftstore/port"
	"github.com/weirstor/weir/replicate/rpc"
	"github.com/weirstor/weir/target/backoff"
)

// errUnanswered means that a member has not answered a leadership transfer, and so gets no further
// attempt in this term.
var errUnanswered = fmt.Errorf("%w: it did not respond to the leadership transfer", rpc.ErrInUse)

// leadershipTransferer is the part of Raft that transfers leadership.
type leadershipTransferer interface {
	CurrentTerm() uint64
	TransferLead(raft.Server) error
}

// transfers makes leadership transfers in a way that avoids a deadlock in Raft. It is safe for
// concurrent use.
//
// In hashicorp/raft v1.7.3 (raft.go, leadershipTransfer), an attempt sends a request on a channel
// of capacity 1 to the member's replication goroutine. While that goroutine is waiting for an
// unreachable member, nothing receives the request, and the attempt times out. A second attempt
// then blocks on the full channel without a timeout. If the leader steps down meanwhile and the
// goroutine exits without reading the channel, the attempt blocks forever, and the
// transfer-in-progress flag stays set. When the node is elected again, it rejects every proposal
// with ErrLeadershipTransferInProgress until it is restarted.
//
// A member whose attempt has timed out therefore gets no second one in the same term. There is one
// channel per term and member, so no attempt can block on it. Raft is never allowed to choose the
// target, because it might choose such a member.
type transfers struct {
	mu         sync.Mutex
	term       uint64
	unanswered map[raft.ServerID]bool // members whose attempt in that term is in progress or has timed out
}

// may reports whether a transfer to the member may be attempted now.
func (t *transfers) may(r leadershipTransferer, id raft.ServerID) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.term != r.CurrentTerm() || !t.unanswered[id]
}

// attempt makes one attempt to transfer leadership to a member. The transfer may have succeeded
// even if pass returns an error.
func (t *transfers) attempt(r leadershipTransferer, to raft.Server) error {
	term := r.CurrentTerm()
	if !t.begin(term, to.ID) {
		return fmt.Errorf("%w (member %s, term %d)", errUnanswered, to.ID, term)
	}
	began := time.Now()
	err := r.TransferLead(to)
	if err == nil || time.Since(began) < consensus.ElectionTimeout {
		t.answered(term, to.ID) // Raft gives up only after the election timeout, so the member responded
	}
	return err
}

func (t *transfers) begin(term uint64, id raft.ServerID) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.term != term {
		t.term, t.unanswered = term, make(map[raft.ServerID]bool)
	}
	if t.unanswered[id] {
		return false
	}
	t.unanswered[id] = true
	return true
}

func (t *transfers) answered(term uint64, id raft.ServerID) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.term == term {
		delete(t.unanswered, id)
	}
}

// successor returns a voter to which leadership may be transferred, preferring a reachable one.
func (ms *Membership) successor() (raft.Server, error) {
	var found raft.Server
	for _, v := range ms.raft.Voters() {
		if string(v.ID) == ms.raft.ID() || !ms.transfers.may(ms.raft, v.ID) {
			continue
		}
		if found.ID == "" || !ms.reports.IsUnreachable(string(v.ID)) {
			found = v
		}
	}

	if found.ID == "" {
		return found, fmt.Errorf("no voter that could lead: %w", errUnanswered)
	}
	return found, nil
}

// TransferLeadership transfers leadership to another voter, if possible. It tries each unresponsive
// voter at most once per term.
func (ms *Membership) TransferLeadership() error {
	var errs []error
	for ms.raft.Elected() {
		to, err := ms.successor()
		if err != nil {
			return errors.Join(append(errs, err)...)
		}
		if err = ms.transfers.attempt(ms.raft, to); err == nil {
			return nil
		}
		errs = append(errs, err)
		if ms.transfers.may(ms.raft, to.ID) {
			break // the voter responded, so the caller may try again
		}
	}

	return errors.Join(errs...)
}

const (
	transferTimeout = 20 * time.Second // for all attempts together
	transferDelay   = 200 * time.Millisecond
)

// Transfer implements rpc.ClusterServer.
func (ms *Membership) Transfer(ctx context.Context, r *rpc.TransferRequest) (*rpc.TransferReply, error) {
	if err := ms.raft.RequireLeader(ctx); err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, transferTimeout)
	defer cancel()
	leader, err := ms.transfer(ctx, r.GetName())
	if err != nil {
		return nil, err
	}
	ms.log.Info("leadership transferred", "to", leader)
	return &rpc.TransferReply{Leader: leader}, nil
}

// transfer makes the voter called name the leader, or any other voter if name is empty. It returns
// the new leader's name.
func (ms *Membership) transfer(ctx context.Context, name string) (string, error) {
	if name == ms.raft.Name() {
		return name, nil
	}

	for {
		to, err := ms.candidate(name)
		if err != nil {
			return "", err
		}

		err = ms.transfers.attempt(ms.raft, to)
		if leader := ms.otherLeader(ctx); err == nil && leader != "" && (name == "" || leader == name) {
			return leader, nil
		}
		if !ms.raft.Elected() {
			return "", ms.raft.NotLeader() // another node is the leader; the caller retries there
		}

		ms.log.Debug("leadership transfer", "to", name, "err", err)
		if backoff.Sleep(ctx, transferDelay) != nil {
			return "", fmt.Errorf("%w: leadership did not pass to another node in time: %w", rpc.ErrNoQuorum, errors.Join(err, ctx.Err()))
		}
	}
}

// candidate returns the member called name if it can become the leader, or any suitable voter if
// name is empty.
func (ms *Membership) candidate(name string) (raft.Server, error) {
	members := ms.raft.Members()
	voters := ms.raft.Voters()
	if len(voters) < 2 {
		return raft.Server{}, fmt.Errorf("%w: node %s is the only voter", rpc.ErrInUse, ms.raft.Name())
	}
	if name == "" {
		return ms.successor()
	}

	i := slices.IndexFunc(members, func(m raft.Server) bool { return port.NodeName(m) == name })
	switch {
	case i < 0:
		return raft.Server{}, fmt.Errorf("%w: node %q", rpc.ErrUnknown, name)
	case members[i].Suffrage != raft.Voter:
		return raft.Server{}, fmt.Errorf("%w: node %s has no vote and cannot be the leader", rpc.ErrBadRequest, name)
	case ms.reports.IsUnreachable(string(members[i].ID)):
		return raft.Server{}, fmt.Errorf("%w: node %s is unreachable", rpc.ErrInUse, name)
	case !ms.transfers.may(ms.raft, members[i].ID):
		return raft.Server{}, fmt.Errorf("%w: node %s; choose another one, or try again under another leader", errUnanswered, name)
	}

	return members[i], nil
}

// otherLeader waits until another node is the leader and returns its name. It returns "" if this
// node is the leader or ctx is canceled.
func (ms *Membership) otherLeader(ctx context.Context) string {
	for !ms.raft.Elected() {
		if _, id := ms.raft.Core().LeaderWithID(); id != "" && string(id) != ms.raft.ID() {
			return port.NodeName(raft.Server{ID: id})
		}
		if backoff.Sleep(ctx, 10*time.Millisecond) != nil {
			return ""
		}
	}
	return ""
}

// TryTransferLeadership is like TransferLeadership, but only logs a failure. Each attempt can take
// up to Raft's election timeout.
func (ms *Membership) TryTransferLeadership() {
	if err := ms.TransferLeadership(); err != nil {
		ms.log.Info("leadership was not handed over", "err", err)
	}
}
