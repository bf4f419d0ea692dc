package regroup

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/noreturn"
	"github.com/weirstor/weir/appliance/gateway/gate"
	"github.com/weirstor/weir/appliance/gateway/group"
	"github.com/weirstor/weir/appliance/internal/apierr"
	"github.com/weirstor/weir/intercept"
	"github.com/weirstor/weir/target/backoff"
)

const finishTime = 30 * time.Second // bounds one background attempt to finish a move

// Service moves volumes between groups, and finishes moves that a crash or a cancellation
// interrupted. It stores nothing, because the groups' volume tables show the state of each move.
type Service struct {
	groups *group.Set
}

// New returns the service for the groups in a set.
func New(groups *group.Set) *Service {
	return &Service{groups: groups}
}

// RegroupVolume implements admin.Regrouper.
func (s *Service) RegroupVolume(ctx context.Context, name string, in api.VolumeMove, report func(api.Progress)) (out api.VolumeMoved, err error) {
	to, err := s.groups.Find(in.Group)
	if err != nil {
		return out, api.At("group", err)
	}
	if out.Warnings, err = s.takeBack(name, to); err != nil {
		return out, err
	}

	from, v, err := s.awaitEarlier(ctx, name, report)
	if err != nil {
		return out, err
	}

	if from == to && in.CopyImage && v.Image() != "" {
		return out, api.At("group", api.WithAdvice(
			fmt.Errorf("%w: volume %s is already in group %s, and only a move to another group copies its image", api.ErrConflict, v.Name(), to.Name),
			api.Step("nothing was changed; name another group. To create one", "weir group create GROUP")))
	}

	m := &regrouping{groups: s.groups, id: v.ID(), name: v.Name(), from: from, to: to, report: report}
	if from == to {
		err = from.Gate.Check(gate.Op{Kind: gate.ChangeVolume, Subject: m.name}) // another move may be taking it away
	} else {
		err = m.run(ctx, gate.Regroup, func(ctx context.Context) error { return m.regroup(ctx, v, in.CopyImage, &out) })
	}

	if err != nil {
		return out, err
	}

	out.Volume = to.Describe(v.Handle().Volume())
	waiting, stop := noreturn.WhileAttended(ctx)
	defer stop()

	out.Disks, err = m.followed(waiting)
	if err != nil && !noreturn.Unattended(ctx) {
		return out, fmt.Errorf("volume %s is in group %s, but the standby site does not have the move yet: %w", m.name, to.Name, err)
	}
	return out, nil
}

// awaitEarlier looks up a volume. If an earlier move of it is being finished, it waits for that
// first.
func (s *Service) awaitEarlier(ctx context.Context, name string, report func(api.Progress)) (*group.Group, *intercept.Volume, error) {
	var shown *api.Progress
	for {
		g, v, err := s.groups.Volume(name)
		if err != nil || s.groups.LeftCopyOf(name) == nil && g.RegroupDestination(v.Name()) != g.Name {
			return g, v, err
		}
		if err := g.CheckReplicating(); err != nil {
			return nil, nil, err
		}
		if err := g.CheckAccepted(ctx); err != nil && !g.Purged() {
			return nil, nil, fmt.Errorf("the earlier move of volume %s cannot finish: %w", v.Name(), err)
		}

		if now := (api.Progress{What: "finishing its earlier move", Waiting: g.CommitObstacleWithAdvice()}); shown == nil || now != *shown {
			shown = &now
			report(now)
		}

		if backoff.Sleep(ctx, group.RegroupPoll) != nil {
			return nil, nil, apierr.Timeout(ctx, "its earlier move is not finished")
		}
	}
}

// takeBack turns the copy that a volume left in a group back into the volume, if no other group can
// have it.
func (s *Service) takeBack(name string, to *group.Group) (warnings []string, err error) {
	defer s.groups.BeginChange()()
	c := s.groups.LeftCopyOf(name)
	if _, v, _ := s.groups.LookUp(name); v != nil || c == nil || c.In != to {
		return nil, nil
	}

	for _, entry := range s.groups.All() {
		if _, err := entry.Serving(); err != nil {
			return nil, fmt.Errorf("group %s may have volume %s: %w", entry.Name, c.Name, err)
		}
	}

	if err := c.Unhide(); err != nil {
		return nil, apierr.FromVolume(err)
	}

	to.RecordVolumes()
	text := fmt.Sprintf("volume %s is back in group %s in the state in which it left: it lacks the later writes", c.Name, to.Name)
	to.Event("warning", "volume.taken_back", text)
	return []string{text}, to.ApplyWrites()
}

// FinishAll makes one attempt to finish each interrupted move whose volume has reached its new
// group.
func (s *Service) FinishAll(ctx context.Context) {
	var finishing sync.WaitGroup
	for _, c := range s.groups.LeftCopies() {
		to, _, err := s.groups.LookUp(c.ID.String())
		if err != nil || to == c.In || to.CheckReplicating() != nil {
			continue
		}

		m := &regrouping{groups: s.groups, id: c.ID, name: c.Name, from: c.In, to: to, report: func(api.Progress) {}}
		finishing.Go(func() {
			ctx, cancel := context.WithTimeout(ctx, finishTime)
			defer cancel()
			if err := m.run(ctx, gate.FinishRegroup, m.finish); err != nil && !errors.Is(err, api.ErrConflict) {
				to.Proc.Log.Warn("a move is not finished yet", "volume", c.Name, "group", to.Name, "err", err)
				_ = backoff.Sleep(ctx, 5*time.Second)
			}
		})
	}

	finishing.Wait()
}
