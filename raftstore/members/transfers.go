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

// errUnanswered says that a member has left an attempt to pass the lead to it unanswered, so that it gets no other one.
var errUnanswered = fmt.Errorf("%w: an attempt to pass the lead to it is not answered", rpc.ErrInUse)

// passer is what of Raft passes the lead on.
type passer interface {
	CurrentTerm() uint64
	TransferLead(raft.Server) error
}

// transfers passes the lead on so that Raft can not get stuck in it. Safe for concurrent use.
//
// In hashicorp/raft v1.7.3 (raft.go, leadershipTransfer) an attempt puts a request into a channel of the member's replication
// that has one. While the replication waits for a member that is silent nobody takes it out, and the attempt ends by its
// timeout. A second attempt then waits for room in the channel, without a bound. When the leader loses its office meanwhile, and
// the replication ends before it looks into the channel, it waits for ever, and so does the flag that a transfer is under way:
// as soon as the node leads again, it refuses all that is proposed (ErrLeadershipTransferInProgress) until it is started anew.
//
// So no member gets a second attempt in a term in which it has let one run out: the channel, which is of one term and one
// member, then has room for each attempt, and none waits without a bound. Raft is never let choose whom to ask, since it
// may choose such a member.
type transfers struct {
	mu         sync.Mutex
	term       uint64
	unanswered map[raft.ServerID]bool // in that term: under way, or run out
}

// may reports whether a member may be asked now.
func (t *transfers) may(r passer, id raft.ServerID) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.term != r.CurrentTerm() || !t.unanswered[id]
}

// pass makes one attempt to pass the lead to a member. It may have succeeded although an error comes back.
func (t *transfers) pass(r passer, to raft.Server) error {
	term := r.CurrentTerm()
	if !t.begin(term, to.ID) {
		return fmt.Errorf("%w (member %s, term %d)", errUnanswered, to.ID, term)
	}
	began := time.Now()
	err := r.TransferLead(to)
	if err == nil || time.Since(began) < consensus.ElectionTimeout {
		t.answered(term, to.ID) // Raft gives up after its election timeout: it has heard before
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

// successor is a voter that may be asked to lead; one that answers, if there is any.
func (ms *Membership) successor() (raft.Server, error) {
	var found raft.Server
	for _, v := range ms.raft.Voters() {
		if string(v.ID) == ms.raft.ID() || !ms.transfers.may(ms.raft, v.ID) {
			continue
		}
		if found.ID == "" || !ms.reports.Silent(string(v.ID)) {
			found = v
		}
	}
	if found.ID == "" {
		return found, fmt.Errorf("no voter that could lead: %w", errUnanswered)
	}
	return found, nil
}

// PassLead makes another voter the leader, if one can be. It tries each at most once in a term that does not answer.
func (ms *Membership) PassLead() error {
	var errs []error
	for ms.raft.Elected() {
		to, err := ms.successor()
		if err != nil {
			return errors.Join(append(errs, err)...)
		}
		if err = ms.transfers.pass(ms.raft, to); err == nil {
			return nil
		}
		errs = append(errs, err)
		if ms.transfers.may(ms.raft, to.ID) {
			break // it has answered: the caller may try again
		}
	}
	return errors.Join(errs...)
}

const (
	transferTimeout = 20 * time.Second // with all attempts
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

// transfer makes the voter called name the leader, any other when name is empty, and returns who leads then.
func (ms *Membership) transfer(ctx context.Context, name string) (string, error) {
	if name == ms.raft.Name() {
		return name, nil
	}
	for {
		to, err := ms.candidate(name)
		if err != nil {
			return "", err
		}
		err = ms.transfers.pass(ms.raft, to)
		if leader := ms.otherLeader(ctx); err == nil && leader != "" && (name == "" || leader == name) {
			return leader, nil
		}
		if !ms.raft.Elected() {
			return "", ms.raft.NotLeader() // somebody else leads: the caller asks there
		}
		ms.log.Debug("leadership transfer", "to", name, "err", err)
		if backoff.Sleep(ctx, transferDelay) != nil {
			return "", fmt.Errorf("%w: leadership did not pass to another node in time: %w", rpc.ErrNoQuorum, errors.Join(err, ctx.Err()))
		}
	}
}

// candidate returns the member that is to lead, any that may when the name is empty.
func (ms *Membership) candidate(name string) (raft.Server, error) {
	members := ms.raft.Members()
	voters := ms.raft.Voters()
	if len(voters) < 2 {
		return raft.Server{}, fmt.Errorf("%w: node %s is the only one that votes", rpc.ErrInUse, ms.raft.Name())
	}
	if name == "" {
		return ms.successor()
	}
	i := slices.IndexFunc(members, func(m raft.Server) bool { return port.NodeName(m) == name })
	switch {
	case i < 0:
		return raft.Server{}, fmt.Errorf("%w: node %q", rpc.ErrUnknown, name)
	case members[i].Suffrage != raft.Voter:
		return raft.Server{}, fmt.Errorf("%w: node %s only follows: it has no vote and can not lead", rpc.ErrBadRequest, name)
	case ms.reports.Silent(string(members[i].ID)):
		return raft.Server{}, fmt.Errorf("%w: node %s does not answer", rpc.ErrInUse, name)
	case !ms.transfers.may(ms.raft, members[i].ID):
		return raft.Server{}, fmt.Errorf("%w: node %s; take another one, or try again under another leader", errUnanswered, name)
	}
	return members[i], nil
}

// otherLeader waits until another node leads and returns its name, "" when this one goes on.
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

// HandOver makes another voter the leader, if one can be. Raft gives each its election timeout.
func (ms *Membership) HandOver() {
	if err := ms.PassLead(); err != nil {
		ms.log.Info("leadership was not handed over", "err", err)
	}
}
