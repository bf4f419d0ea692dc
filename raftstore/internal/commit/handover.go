package commit

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"sync"
	"time"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/raftstore/consensus"
	"github.com/weirstor/weir/raftstore/contact"
	"github.com/weirstor/weir/raftstore/members"
	"github.com/weirstor/weir/raftstore/meta"
	"github.com/weirstor/weir/replicate/chain"
	"github.com/weirstor/weir/replicate/rpc"
	"github.com/weirstor/weir/target/backoff"
)

// A gateway that is online has acknowledged writes that it has not sent yet. The leader therefore
// delays a session that would take its group, and asks for a handover in its replies. The gateway
// holds further writes, commits the others, and reports that it has drained. A restore also waits
// until a node has stored that last point, and is refused if none can. The state is only in memory:
// both gateways repeat their calls, so a new leader starts again.

const (
	requestLife = 15 * time.Second // a request ends unless it is repeated
	drainedLife = 5 * time.Second  // much less than a gateway holds writes after a report
	idleAnswer  = 12 * time.Second // an idle gateway checks its session more often
	busyAnswer  = 45 * time.Second

	handoverPoll  = 200 * time.Millisecond
	handoverPolls = 10 // within one call
)

var (
	errDraining = fmt.Errorf("%w: waiting for the group's gateway to send its last writes", rpc.ErrInUse)
	errNoAnswer = errors.New("is online and has unsent writes, but does not hand the group over; " +
		"it may be unable to replicate, or run an earlier release. " +
		"Stop its hosts and wait until it has no lag, or add --force to continue without those writes")
)

// handover is the request to end one term of a group.
type handover struct {
	term      uint64
	requested time.Time // most recently
	answered  time.Time // by the gateway; at first, the time of the first request
	draining  bool      // it has answered
	drained   bool      // according to that answer
}

// handovers holds the requests at the leader. The zero value is ready, and it is safe for
// concurrent use.
type handovers struct {
	mu      sync.Mutex
	byGroup map[ident.GroupID]*handover
}

func (hs *handovers) findLocked(group ident.GroupID, term uint64) *handover {
	if h := hs.byGroup[group]; h != nil && h.term == term && time.Since(h.requested) < requestLife {
		return h
	}
	return nil
}

// wanted reports whether another gateway waits for the end of a term.
func (hs *handovers) wanted(group ident.GroupID, term uint64) bool {
	hs.mu.Lock()
	defer hs.mu.Unlock()
	return hs.findLocked(group, term) != nil
}

// answer is like wanted, and records the report of the group's gateway.
func (hs *handovers) answer(group ident.GroupID, term uint64, drained bool) (wanted bool) {
	hs.mu.Lock()
	defer hs.mu.Unlock()
	h := hs.findLocked(group, term)
	if h != nil {
		h.answered = time.Now()
		h.draining, h.drained = true, drained
	}
	return h != nil
}

// withdraw ends the request for a group, so that its gateway accepts writes again.
func (hs *handovers) withdraw(group ident.GroupID) {
	hs.mu.Lock()
	defer hs.mu.Unlock()
	delete(hs.byGroup, group)
}

// request returns nil if the term may end now, and otherwise errDraining or errNoAnswer. holder is
// the contact with its gateway.
func (hs *handovers) request(group ident.GroupID, term uint64, holder contact.Contact) error {
	hs.mu.Lock()
	defer hs.mu.Unlock()

	h := hs.findLocked(group, term)
	if h == nil {
		if hs.byGroup == nil {
			hs.byGroup = map[ident.GroupID]*handover{}
		}
		maps.DeleteFunc(hs.byGroup, func(_ ident.GroupID, old *handover) bool { return time.Since(old.requested) >= requestLife })
		h = &handover{term: term, answered: time.Now()}
		hs.byGroup[group] = h
	}

	h.requested = time.Now()

	silence := time.Since(h.answered)
	report, _ := holder.Report.Of(group.UUID)
	policy, _ := holder.Report.PolicyOf(group.UUID)
	switch {
	case h.drained && silence < drainedLife:
		return nil
	case h.draining && silence < idleAnswer:
		return errDraining
	case holder.IsDown(), policy.Retired:
		return nil
	case report.Lag == 0 && silence > idleAnswer:
		return nil
	case silence > busyAnswer:
		return errNoAnswer
	}

	return errDraining
}

// checkDrained delays a session that takes attached volumes from another gateway. The copy of a
// protected machine needs no handover, because the machine keeps its writes, and a failover makes
// its own checks.
func (s *SessionService) checkDrained(ctx context.Context, cmd *meta.OpenSession, r *rpc.OpenSessionRequest) error {
	if !cmd.Takeover || r.GetForce() || cmd.Gateway == chain.FailedOver(cmd.Group) {
		return nil
	}

	g, written := consensus.Try(s.raft, func(st *meta.State) (meta.Group, bool) {
		g, err := st.Group(cmd.Group)
		return g, err == nil && !st.HasNoWriter(g.ID) && st.MachineRecord(g.ID).GetKind() == ""
	})
	if !written || g.Gateway == cmd.Gateway || g.GatewayName == cmd.GatewayName {
		return nil
	}

	holder := s.reports.Contact(ctx, g.GatewayName)
	restore := r.GetReplace() && !r.GetApart()
	err := s.packs.handovers.request(g.ID, g.Term, holder)
	policy, _ := holder.Report.PolicyOf(g.ID.UUID)
	if err == nil && restore && !holder.IsDown() && !policy.Retired {
		return s.checkHeadReadable(ctx, g)
	}
	if !errors.Is(err, errNoAnswer) {
		return err
	}

	final := rpc.ErrOwned // ends a takeover or an overwrite
	if restore {
		final = rpc.ErrBadRequest // ends a restore
	}
	return fmt.Errorf("%w: gateway %s %w", final, g.GatewayName, err)
}

// checkHeadReadable keeps a group with its running gateway until the next one can fetch the newest
// point. A full node commits points that it cannot ingest.
func (s *SessionService) checkHeadReadable(ctx context.Context, g meta.Group) error {
	var head uint64
	var replicas members.Readability
	s.raft.Read(func(st *meta.State) {
		head = st.PointsOf(g.ID).Head().Number
		replicas = s.reports.Readability(st, g.ID)
	})

	if !replicas.Verified(head) {
		replicas = s.reports.AskReadability(ctx, g)
	}
	if replicas.Verified(head) {
		return nil
	}

	status := &rpc.GroupStatus{Number: head, Stalled: replicas.Stalled(), Stuck: replicas.Stuck()}
	if status.Obstacle() == nil {
		return errDraining
	}

	s.packs.handovers.withdraw(g.ID)
	cause := "data at the provider is damaged"
	if status.Stalled != nil {
		cause = status.Stalled.StallCause()
	}

	return fmt.Errorf("%w: gateway %s keeps the group, because its newest recovery point cannot be read: %s. "+
		"Remove that cause, or add --force to continue from an earlier point", rpc.ErrBadRequest, g.GatewayName, cause)
}

// grantAfterHandover is grant, but waits a little for a handover, so that the caller's delay
// between attempts rarely adds to the downtime.
func (s *SessionService) grantAfterHandover(ctx context.Context, cmd *meta.OpenSession, r *rpc.OpenSessionRequest) (meta.Result, error) {
	for polls := 0; ; polls++ {
		granted, err := s.grant(ctx, cmd, r)
		if !errors.Is(err, errDraining) || polls == handoverPolls || backoff.Sleep(ctx, handoverPoll) != nil {
			return granted, err
		}
	}
}

// answerHandover serves the report of a gateway. If the reply says that no handover is wanted, the
// gateway acknowledges writes again, so the term is checked against all that an earlier leader may
// have granted.
func (s *PackService) answerHandover(ctx context.Context, group ident.GroupID, r *rpc.HavePacksRequest) (*rpc.HavePacksReply, error) {
	if err := s.raft.Consistent(ctx); err != nil {
		return nil, err
	}
	if _, err := s.ReplicasFor(ctx, group, r.GetTerm()); err != nil {
		return nil, err
	}
	return &rpc.HavePacksReply{HandoverWanted: s.handovers.answer(group, r.GetTerm(), r.GetDrained())}, nil
}
