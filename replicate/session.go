package replicate

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/replicate/chain"
	"github.com/weirstor/weir/replicate/rpc"
)

// ErrStateMismatch means that gateway and provider agree on the head's identity but not on its
// content (G8).
var ErrStateMismatch = errors.New("gateway and provider differ in the content of the head")

// open opens a session and returns its term. It also resolves whether the one commit that the
// previous session may have sent took effect. Afterwards the provider's head is the write path's
// last committed point, unless an overwrite of the head has begun.
func (s *Shipper) open(ctx context.Context) (term uint64, err error) {
	ledger := s.opt.Group.Ledger()
	if s.act == Restored && ledger.Committed.IsZero() { // the head was unreadable, so an earlier point was restored
		s.act = Overwrite
	}
	if err := s.checkOverwritable(ctx); err != nil {
		return 0, err
	}

	request := SessionRequest{
		Group:       s.opt.Group.ID(),
		GroupName:   s.opt.GroupName,
		Gateway:     s.opt.Gateway,
		GatewayName: s.opt.GatewayName,
		Cluster:     s.cluster(),
		KnownHead:   ledger.Committed,
		Takeover:    s.act != None,
		Replace:     s.act == Overwrite,
		Apart:       s.act == Overwrite,
		Term:        s.term,
	}

	if s.act != None {
		request.Holder = s.opt.Holder
	}
	if ledger.Sent != nil {
		request.Sent = *ledger.Sent
	}

	session, err := s.opt.Provider.OpenSession(ctx, request)
	if err != nil {
		return 0, fmt.Errorf("opening a session: %w", err)
	}

	s.format, s.dedup.off, s.resync.number = session.FormatMax, false, 0
	s.headVolumes = session.Volumes
	before := s.term

	if err := s.adopt(session); err != nil {
		return 0, err
	}

	if err := s.reconcile(session); err != nil {
		back := errors.Is(err, rpc.ErrHistory) && rolledBack(session, ledger.Committed, before)
		if !back && (s.act != Overwrite || !errors.Is(err, rpc.ErrHistory) && !errors.Is(err, ErrStateMismatch)) {
			return 0, err
		}

		head, err := s.headOf(ctx, session, back || s.mustRebase())
		if err != nil {
			return 0, err
		}

		if back && s.overwriting == nil {
			s.clusterRolledBack(head, ledger.Committed)
			s.drop() // the current epoch builds on a point that the cluster has lost
		}

		if err := s.opt.Group.SetLeafKey(session.LeafKey); err != nil {
			return 0, err
		}
		return session.Term, s.replace(ctx, head)
	}

	if err := s.opt.Group.SetLeafKey(session.LeafKey); err != nil {
		return 0, err
	}

	s.mu.Lock()
	s.mu.status.Remaining = nil
	s.mu.Unlock()
	return session.Term, s.finishAct()
}

// headOf describes the head of a session. Its time takes another call, which an overwrite must not
// depend on.
func (s *Shipper) headOf(ctx context.Context, session Session, withTime bool) (head Head, err error) {
	if p, ok := s.opt.Provider.(headReader); ok && withTime && !session.Head.IsZero() {
		head, err = p.Head(ctx, s.opt.Group.ID())
	}
	return Head{Point: session.Head, Time: head.Time, Volumes: session.Volumes}, err
}

// rolledBack reports whether a cluster that granted the session was rolled back to an earlier
// state. That is the case if its head is one of this gateway's earlier points, or if it grants a
// term a second time. No other gateway has written then.
func rolledBack(session Session, committed ident.Point, term uint64) bool {
	return session.Head.Behind(committed) || session.Term <= term
}

// clusterRolledBack records, logs and reports a rollback of the cluster. Hosts continue to write,
// and the data that the cluster lacks is sent again.
func (s *Shipper) clusterRolledBack(remaining Head, committed ident.Point) {
	s.mu.Lock()
	head, reported := remaining.Point, s.mu.status.Remaining != nil
	s.mu.status.WentBack, s.mu.status.Remaining = &Rollback{
		At:        time.Now(),
		Head:      head,
		Committed: committed,
	}, &remaining
	s.mu.Unlock()

	if reported {
		return
	}

	s.opt.Logger.Error("the cluster was rolled back to an earlier state; the missing data is being sent again", "group", s.opt.GroupName, "head", head, "committed", committed)
	if s.opt.OnWentBack != nil {
		s.opt.OnWentBack(head, committed)
	}
}

func (s *Shipper) cluster() ident.ClusterID {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.mu.status.Cluster
}

// adopt records the session's term and, on the first session, the cluster ID.
func (s *Shipper) adopt(session Session) error {
	if s.cluster().IsZero() && s.opt.OnCluster != nil {
		if err := s.opt.OnCluster(session.Cluster); err != nil {
			return fmt.Errorf("remembering cluster %s: %w", session.Cluster, err)
		}
	}

	if s.opt.OnTerm != nil {
		if err := s.opt.OnTerm(session.Term); err != nil {
			return fmt.Errorf("remembering session term %d: %w", session.Term, err)
		}
	}

	s.term = session.Term
	s.opt.Holder = s.opt.Gateway // an overwrite can outlast this session, and must not take the group back from a later owner
	s.mu.Lock()
	defer s.mu.Unlock()

	s.mu.status.Cluster, s.mu.status.Term = session.Cluster, session.Term
	return nil
}

// reconcile brings the write path's ledger into agreement with the provider's head, or fails if
// they have diverged.
func (s *Shipper) reconcile(session Session) error {
	group := s.opt.Group
	ledger := group.Ledger()
	switch {
	case session.Head == ledger.Committed:
		if err := sameStates(session.Head, ledger.States, session.States); err != nil {
			return err
		}
		if s.current == nil && ledger.Sent != nil {
			return group.ResolveSent(false, nil, nil)
		}
		return nil
	case s.current != nil && s.current.sent && session.Head == s.current.point:
		if s.current.commit == nil { // the commit was discarded after the provider reported missing packs
			s.drop()
			s.overwriting = nil
			return s.reconcile(session)
		}
		return s.committed(0)
	case s.current == nil && ledger.Sent != nil && session.Head == *ledger.Sent:
		if err := group.ResolveSent(true, session.States, (&chain.Commit{Volumes: session.Volumes}).Schemes()); err != nil {
			return fmt.Errorf("recording that %s was committed: %w", session.Head, err)
		}
		s.mu.Lock()
		s.mu.status.Head = session.Head
		s.mu.Unlock()
		return nil
	}

	return fmt.Errorf("%w: cluster is at %s, this gateway knows %s as committed", rpc.ErrHistory, session.Head,
		ledger.Committed)
}

// sameStates compares the state hashes of one point as each side computed them.
func sameStates(p ident.Point, ours, theirs map[ident.VolumeID]leaf.State) error {
	for id, want := range ours {
		if got, ok := theirs[id]; !ok || got != want {
			return fmt.Errorf("%w: volume %s at %s: provider has %s, gateway has %s", ErrStateMismatch, id, p, got, want)
		}
	}
	return nil
}
