package plans

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/internal/apierr"
	"github.com/weirstor/weir/appliance/internal/describe"
	"github.com/weirstor/weir/replicate/rpc"
	"github.com/weirstor/weir/target/shell"
)

// MovePlan implements raftstore.PlanMover. The gateway decides only when its own machines start. What starts, and on which disks, comes
// from the plan and from the cluster's state.
func (s *Service) MovePlan(ctx context.Context, in *rpc.MovePlanRequest) (*rpc.MovePlanReply, error) {
	r, err := s.move(ctx, in)
	if err != nil {
		return nil, apierr.ToRPC(err)
	}
	visible := api.Run{RunSummary: r.RunSummary}
	for _, m := range r.Machines {
		visible.Machines = append(visible.Machines, api.RunMachine{PlanMachine: api.PlanMachine{Group: m.Group, Step: m.Step, Optional: m.Optional},
			GroupID: m.GroupID, Point: m.Point, Phase: m.Phase, Result: m.Result, Started: m.Started, Ended: m.Ended})
	}
	text, err := json.Marshal(visible)
	return &rpc.MovePlanReply{Run: text}, err
}

func (s *Service) move(ctx context.Context, in *rpc.MovePlanRequest) (r *runRecord, err error) {
	if s.proc.Role != api.RoleProvider {
		return nil, fmt.Errorf("%w: recovery plans need a node that weir provider has started", api.ErrConflict)
	}
	all, groups, err := s.view(ctx)
	if err != nil {
		return nil, err
	}
	p := named(all, in.GetPlan())
	if p == nil || slices.ContainsFunc(p.Plan.Machines, func(m api.PlanMachine) bool { return groups[p.GroupIDs[m.Group]].GetGatewayName() != in.GetGateway() }) {
		return nil, fmt.Errorf("%w: there is no recovery plan %q whose groups all belong to gateway %s", api.ErrNotFound, in.GetPlan(), in.GetGateway())
	}
	if in.GetCheck() {
		if r = currentMove(p, groups); r == nil {
			r = s.newRun(p, api.RunMove)
			r.ID, r.Node, r.State = "", p.Node, api.RunWaiting
		}
		return r, nil
	}
	_, err = s.store.update(ctx, p.name(), func(p *plan) error {
		r = currentMove(p, groups)
		switch action := in.GetAction(); {
		case action == rpc.MovePrepare && (r == nil || r.State == api.RunWaiting):
			r, err = s.prepareMove(ctx, p, groups, in.GetDisks())
			return err
		case r == nil || r.Node != s.node():
			return fmt.Errorf("%w: node %s has not prepared a move of plan %s", api.ErrConflict, s.node(), p.name())
		case action == rpc.MoveCancel && r.State == api.RunWaiting:
			p.requestStop(r, stop{api.ResultCancelled, "The cutover was rolled back."}, time.Now())
		case action == rpc.MoveStart:
			return s.startMove(ctx, p, r, groups, in.GetSkip())
		}
		return nil
	})
	s.wakeUp()
	return r, err
}

// currentMove returns the move that is under way, or by which the groups have left their gateway, or nil.
func currentMove(p *plan, groups groupSet) *runRecord {
	if r := p.lastRecovery(); r != nil && r.Kind == api.RunMove && (r.unfinished() || r.current(groups)) {
		return r
	}
	return nil
}

// prepareMove checks that the machines can start, and records their disks, which the cluster forgets when the cutover detaches them. If
// an interrupted cutover has already fenced a group, the move that it prepared stays as it is.
func (s *Service) prepareMove(ctx context.Context, p *plan, groups groupSet, diskIDs []string) (*runRecord, error) {
	r, waiting := s.newRun(p, api.RunMove), currentMove(p, groups)
	if waiting != nil && slices.ContainsFunc(waiting.Machines, func(m api.RunMachine) bool { return describe.HasLeft(groups[m.GroupID]) }) {
		return waiting, nil
	}
	if other := p.active(s.node()); other != nil && other != waiting {
		return nil, fmt.Errorf("%w; wait for it, or end it on that node with: weir recovery stop %s", busy(other), shell.Word(p.name()))
	}
	found, err := s.checkReadiness(ctx, &p.planRecord, groups)
	if err != nil {
		return nil, err
	}
	p.Readiness = found
	if !found.Ready() || p.countAway(groups) > 0 {
		return nil, fmt.Errorf("%w: plan %s is %s; to see why, on node %s, run: weir recovery check %s", api.ErrConflict, p.name(), s.summary(p, groups).Readiness.Text(),
			s.node(), shell.Word(p.name()))
	}
	disks, err := s.cluster.Disks(ctx)
	if err != nil {
		return nil, err
	}
	for i := range r.Machines {
		m := &r.Machines[i]
		for _, v := range groups[m.GroupID].GetVolumes() {
			j := slices.IndexFunc(disks, func(d api.Disk) bool {
				return slices.Contains(diskIDs, d.ID) && d.GroupID == m.GroupID && d.VolumeID == describe.UUID(v.GetVolume()) &&
					describe.UsableDisk(d.State) && d.Point.Digest != "" && reachable(d.Kind, d.Node, s.node())
			})
			if j < 0 {
				return nil, fmt.Errorf("%w: the migration of %s has no filled standby disk for volume %s on node %s", api.ErrConflict, m.Group, v.GetName(), s.node())
			}
			m.Disks = append(m.Disks, api.RunDisk{ID: disks[j].ID, Volume: v.GetName(), Kind: disks[j].Kind, Place: disks[j].Place})
		}
	}
	r.State = api.RunWaiting
	if waiting != nil {
		r.ID = waiting.ID
	}
	p.start(r)
	return r, nil
}

// startMove lets the worker start the machines, once the cluster confirms that nothing else writes to their disks.
func (s *Service) startMove(ctx context.Context, p *plan, r *runRecord, groups groupSet, skip []string) error {
	if r.State == api.RunRunning || isDone(r) && !r.reopen(p) {
		return nil
	}
	disks, err := s.cluster.Disks(ctx)
	if err != nil {
		return err
	}
	var pending []string
	for i := range r.Machines {
		m := &r.Machines[i]
		attached := slices.ContainsFunc(m.Disks, func(own api.RunDisk) bool {
			return slices.ContainsFunc(disks, func(d api.Disk) bool { return d.ID == own.ID })
		})
		g := groups[m.GroupID]
		if !describe.HasLeft(g) || describe.FailedOver(g) || attached {
			pending = append(pending, m.Group)
		}
		m.Point, _ = s.choosePoint(ctx, g, api.PlanPoints{}) // the newest point needs no call
	}
	if len(pending) > 0 {
		return fmt.Errorf("%w: the cluster does not show the cutover of %s yet", api.ErrUnavailable, strings.Join(pending, ", "))
	}
	if r.State == api.RunWaiting {
		r.State, r.Started = api.RunRunning, time.Now()
	}
	r.recordTerms(groups)
	p.start(r)
	return r.skip(skip, groups)
}
