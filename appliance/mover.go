package appliance

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/internal/gate"
	"github.com/weirstor/weir/intercept"
	"github.com/weirstor/weir/target/backoff"
)

const finishTime = 30 * time.Second // of one attempt at a move for which nobody waits

// mover moves volumes between groups, and finishes the moves that a crash or an interrupt has cut off. It keeps no record: the groups'
// volume tables say how far each has come.
type mover struct {
	groups *groupSet
}

// newMover returns the service for the groups in a set.
func newMover(groups *groupSet) *mover {
	return &mover{groups: groups}
}

// MoveVolume implements admin.Mover.
func (s *mover) MoveVolume(ctx context.Context, name string, in api.VolumeMove, report func(api.Progress)) (out api.VolumeMoved, err error) {
	to, err := s.groups.find(in.Group)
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
	m := &volumeMove{groups: s.groups, id: v.ID(), name: v.Name(), from: from, to: to, report: report}
	if from == to {
		err = from.gate.Check(gate.Op{Kind: gate.ChangeVolume, Subject: m.name}) // another move may be taking it away
	} else {
		err = m.run(ctx, gate.Move, func(ctx context.Context) error { return m.move(ctx, v, in.CopyImage, &out) })
	}
	if err != nil {
		return out, err
	}
	out.Volume = to.describe(v.Handle().Volume())
	if out.Disks, err = m.followed(ctx); err != nil {
		return out, fmt.Errorf("volume %s is in group %s, but the standby side has not followed: %w", m.name, to.name, err)
	}
	return out, nil
}

// awaitEarlier finds a volume, after the end of an earlier move that has only to be finished.
func (s *mover) awaitEarlier(ctx context.Context, name string, report func(api.Progress)) (*group, *intercept.Volume, error) {
	for told := false; ; told = true {
		g, v, err := s.groups.volume(name)
		if err != nil || s.groups.leftBy(name) == nil && g.destination(v.Name()) != g.name {
			return g, v, err
		}
		if err := g.following(); err != nil {
			return nil, nil, err
		}
		if !told {
			report(api.Progress{What: "finishing its earlier move"})
		}
		if backoff.Sleep(ctx, movePoll) != nil {
			return nil, nil, waitError(ctx, "its earlier move is not finished")
		}
	}
}

// takeBack makes a volume again of what it left in a group, if it is certain that no other group has it.
func (s *mover) takeBack(name string, to *group) (warnings []string, err error) {
	defer s.groups.beginChange()()
	c := s.groups.leftBy(name)
	if _, v, _ := s.groups.lookUp(name); v != nil || c == nil || c.in != to {
		return nil, nil
	}
	for _, entry := range s.groups.all() {
		if _, err := entry.serving(); err != nil {
			return nil, fmt.Errorf("group %s may have volume %s: %w", entry.name, c.Name, err)
		}
	}
	if err := c.Show(); err != nil {
		return nil, volumeError(err)
	}
	to.noteVolumes()
	text := fmt.Sprintf("volume %s is back in group %s as it left: it lacks what was written to it since", c.Name, to.name)
	to.event("warning", "volume.taken_back", text)
	return []string{text}, to.applyWrites()
}

// finishAll makes one attempt at each move whose volume has arrived and for which nobody waits.
func (s *mover) finishAll(ctx context.Context) {
	var finishing sync.WaitGroup
	for _, c := range s.groups.left() {
		to, _, err := s.groups.lookUp(c.ID.String())
		if err != nil || to == c.in || to.following() != nil {
			continue
		}
		m := &volumeMove{groups: s.groups, id: c.ID, name: c.Name, from: c.in, to: to, report: func(api.Progress) {}}
		finishing.Go(func() {
			ctx, cancel := context.WithTimeout(ctx, finishTime)
			defer cancel()
			if err := m.run(ctx, gate.FinishMove, m.finish); err != nil && !errors.Is(err, api.ErrConflict) {
				to.proc.log.Warn("a move is not finished yet", "volume", c.Name, "group", to.name, "error", err)
				_ = backoff.Sleep(ctx, 5*time.Second)
			}
		})
	}
	finishing.Wait()
}

// recoverMoves decides where the volumes are that were moving when groups were last open. groups has nil for those that did not open.
func (gw *gateway) recoverMoves(groups []*group) {
	var paths []*intercept.Group
	for _, g := range groups {
		if g != nil {
			paths = append(paths, g.path)
		}
	}
	stayed, err := intercept.RecoverMoves(paths)
	for _, name := range stayed {
		gw.proc.event("warning", "volume.not_moved", fmt.Sprintf("the move of volume %s was cut off and is undone: give weir volume move again", name))
	}
	if err != nil {
		gw.proc.event("error", "volume.not_moved", fmt.Sprintf("a move that was cut off waits for the next start: %v", err))
	}
}

const movePoll = 20 * time.Millisecond
