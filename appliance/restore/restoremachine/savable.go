package restoremachine

import (
	"context"
	"errors"
	"fmt"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/gateway/group"
	"github.com/weirstor/weir/appliance/internal/describe"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/replicate/rpc"
)

// checkSavable returns an error if the undo snapshot is known to fail.
func (s *Service) checkSavable(m machine) error {
	st, _, _ := m.cluster.Latest() // as recent as m.seen
	if m.group == nil {
		return undoRefusal(m.name, true, st, m.seen)
	}
	_, hasProtector := s.vms.Source(m.name)
	if err := undoRefusal(m.name, hasProtector && !m.status.Ended(), st, m.seen); err != nil {
		return err
	}
	return m.group.CheckReplicating()
}

// undoRefusal returns why the cluster would get no further point of a machine, or nil.
func undoRefusal(name string, protected bool, st *rpc.StatusReply, g *rpc.GroupStatus) error {
	var cause, remedy string
	switch {
	case !protected:
		cause, remedy = "is no longer protected", "protect it again"
	case describe.Quota(g).Full:
		cause, remedy = "has reached its quota", "raise the quota"
	case describe.LacksSpace(st, g):
		cause, remedy = "gets no recovery points while the provider's disk is full", "free space there"
	case g.GetStalled() != nil:
		cause, remedy = "gets no recovery points while "+g.GetStalled().StallCause(), "remove that cause"
	default:
		return nil
	}

	return api.Advise(fmt.Errorf("%w: machine %s %s, so its present state cannot be saved", api.ErrConflict, name, cause),
		"%s, or %s", remedy, noUndoAdvice)
}

// prepareUnlessRefused is prepare, but gives up if the undo snapshot itself fills the provider or
// the quota.
func (s *Service) prepareUnlessRefused(ctx context.Context, q *request, report func(api.Progress)) error {
	if !q.save {
		return s.prepare(ctx, q, report)
	}
	err := q.machine.group.UnlessRefused(group.WithWaitReport(ctx, report), func(ctx context.Context) error { return s.prepare(ctx, q, report) })
	return explainRefusedUndo(err, noUndoAdvice)
}

// awaitSaved waits until a round is committed, unless the provider refuses it.
func (m machine) awaitSaved(ctx context.Context, end ident.Seq) error {
	err := m.group.UnlessRefused(ctx, func(ctx context.Context) error {
		_, err := m.group.AwaitCommit(ctx, end, func(api.Progress) {})
		return err
	})
	return explainRefusedUndo(err, "give up its present state with --no-undo")
}

func explainRefusedUndo(err error, advice string) error {
	if !errors.Is(err, group.ErrRefused) {
		return err
	}
	return api.Advise(fmt.Errorf("the machine was not restored, because its present state cannot be saved: %w", err),
		"%s; or %s", advice, api.ProblemOf(err).Action)
}
