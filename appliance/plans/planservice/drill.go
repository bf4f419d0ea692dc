package planservice

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/dustin/go-humanize"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/noreturn"
	"github.com/weirstor/weir/appliance/internal/describe"
	"github.com/weirstor/weir/intercept/vfs/reserve"
)

const keepMax = 7 * 24 * time.Hour

// Drill implements admin.Runs.
func (s *Service) Drill(ctx context.Context, in api.DrillRequest, report func(api.Progress)) (api.Run, error) {
	if in.Keep < 0 || in.Keep > keepMax {
		return api.Run{}, api.At("keep", fmt.Errorf("%w: a drill can be kept for at most 7 days", api.ErrInvalid))
	}

	p, groups, err := s.viewOne(ctx, in.Plan)
	if err != nil {
		return api.Run{}, err
	}

	selected, _ := p.selected(groups, in.Selection) // newDrill reports the error
	if err := s.assemblePoints(ctx, groups, selected, in.Time, report); err != nil {
		return api.Run{}, err
	}

	r, err := s.newDrill(ctx, p, groups, in)
	if err != nil {
		return api.Run{}, err
	}

	id := r.ID
	_, err = s.store.update(ctx, in.Plan, func(p *plan) error {
		switch other := p.active(s.node()); {
		case other == nil:
			if err := s.checkDrillSpace(); err != nil {
				return fmt.Errorf("%w: %w", api.ErrConflict, err)
			}
			p.start(r)
		case other.Kind == api.RunDrill && other.State != api.RunKept && !p.stopping(other) && other.At == r.At && other.KeepSeconds == r.KeepSeconds && sameMachines(other, r):
			id = other.ID
		default:
			return api.Advise(busy(other), "%s", stopAdvice(other))
		}

		return nil
	})
	if err != nil {
		return api.Run{}, err
	}

	_ = noreturn.Pass(ctx) // the run is stored, and continues even if the caller has just gone
	return s.follow(ctx, in.Plan, id, func(r *runRecord) bool { return isDone(r) || r.State == api.RunKept }, report)
}

func sameMachines(a, b *runRecord) bool {
	return !a.Partial && !b.Partial || slices.EqualFunc(a.Machines, b.Machines, func(a, b api.RunMachine) bool { return a.GroupID == b.GroupID && a.Off == b.Off })
}

var errAllOff = api.Advise(fmt.Errorf("%w: a failover would start none of these machines, because they are off or retired", api.ErrConflict),
	"to boot a machine that is off in a drill, name it with --machine")

// newDrill returns a drill of the selected machines that a failover would start, and of those that
// are selected by name. With an error, the run is only good for a report.
func (s *Service) newDrill(ctx context.Context, p *plan, groups groupSet, in api.DrillRequest) (*runRecord, error) {
	r := s.newRun(p, api.RunDrill)
	r.At, r.KeepSeconds, r.DrillSpace = pointsText(in.PlanPoints), in.Keep.Seconds(), p.Plan.DrillSpace
	selected, err := p.selected(groups, in.Selection)
	byName, unknown := p.idsOf(groups, in.MachineNames())
	if err := cmp.Or(err, unknown, s.checkHypervisors(p.only(selected))); err != nil {
		return r, err
	}

	r.Partial = len(selected) < len(r.Machines)
	r.Machines = slices.DeleteFunc(r.Machines, func(m api.RunMachine) bool { return !selected[m.GroupID] })
	obstacle, err := s.choosePoints(ctx, p, r, groups, in.PlanPoints, false)
	if err != nil {
		return r, err
	}

	for m := range r.pending() {
		if !byName[m.GroupID] {
			s.decidePower(p, m, groups, in.PlanPoints)
		}
		if m.Off { // it keeps its point, for a failover to the drilled points
			leaveOut(m, "A failover would leave it off.")
		}
	}

	if !r.hasWork() {
		return r, cmp.Or(obstacle, errAllOff)
	}
	return r, nil
}

// checkHypervisors refuses a run at a node that lacks one of the plan's hypervisors.
func (s *Service) checkHypervisors(p *planRecord) error {
	for _, m := range p.Plan.Machines {
		if _, ok := s.proc.Config.Hypervisors[m.Hypervisor]; !ok && !m.Serve {
			return api.Advise(fmt.Errorf("%w: node %s has no hypervisor %s in its configuration", api.ErrConflict, s.node(), m.Hypervisor),
				"run the command on node %s, where the plan was set; or add the hypervisor to this node's setting hypervisors", p.Node)
		}
	}
	return nil
}

// errNotDue abandons a scheduled drill because the cluster's state is newer than this node's.
var errNotDue = errors.New("the drill is not due")

// runSchedules starts one drill that is due, however many of its times have passed. It starts none
// while this node executes another run, because drills of several plans at once would compete for
// the hypervisors' memory.
func (s *Service) runSchedules(ctx context.Context) {
	all, _ := s.store.cached()
	if s.proc.Phase() != api.HealthOK || slices.ContainsFunc(all, func(p *plan) bool {
		return p.newest(func(r *runRecord) bool { return r.Node == s.node() && r.State == api.RunRunning }) != nil
	}) {
		return
	}

	for _, p := range all {
		if !s.drillDue(p) {
			continue
		}
		if err := s.startScheduled(ctx, p.name()); err != nil && !errors.Is(err, errNotDue) {
			s.proc.Log.Debug("a scheduled drill cannot start yet", "plan", p.name(), "err", err) // the alert drill_overdue reports it
		}
		return
	}
}

func (s *Service) drillDue(p *plan) bool {
	times, ok := p.drillTimes()
	return ok && p.Node == s.node() && times.Due(p.DrillsSince, s.proc.Clock.Now()) && p.active(s.node()) == nil
}

func (s *Service) startScheduled(ctx context.Context, name string) error {
	groups, err := s.groups(ctx)
	if err != nil {
		return err
	}

	_, err = s.updatePlan(ctx, name, groups, func(p *plan) error {
		if !s.drillDue(p) {
			return errNotDue
		}

		p.DrillsSince = s.proc.Clock.Now()
		r, err := s.newDrill(ctx, p, groups, api.DrillRequest{})
		if errors.Is(err, errAllOff) {
			return nil
		}
		if slices.ContainsFunc(r.Machines, func(m api.RunMachine) bool { return describe.HasLeft(groups[m.GroupID]) }) {
			return nil // the real machines run here now, and the readiness check reports that
		}

		r.Scheduled = true
		if err := cmp.Or(err, s.checkDrillSpace()); err != nil {
			r.end(stop{api.ResultFailed, clip(err.Error())}, time.Now())
		}

		p.start(r)
		return nil
	})

	s.wakeUp()
	return err
}

// clonePrefix begins the names of a drill's clones.
func clonePrefix(runID string) string { return "drill-" + runID + "-" }

// drillHeadroom is the space above the reserve that a drill needs at any moment, because its writes
// are checked only once per tick.
const drillHeadroom = 16 << 20

func (s *Service) cloneSpace() reserve.Space {
	return s.space(filepath.Join(s.proc.Config.Data, "clones"))
}

func (s *Service) checkDrillSpace() error { return s.cloneSpace().Check("a drill", drillHeadroom) }

// limitSpace ends a drill whose machines have written more than the plan allows, or whose file
// system has reached its reserve.
func (s *Service) limitSpace(ctx context.Context, r *runRecord) error {
	clones, err := s.clones.Clones(ctx)
	if err != nil {
		return err
	}

	var written int64
	for _, c := range clones {
		if strings.HasPrefix(c.Name, clonePrefix(r.ID)) {
			written += c.OwnBytes
		}
	}

	reason := fmt.Sprintf("The machines wrote more than %s. If they need more, raise drill_space in the plan.", humanize.IBytes(uint64(r.DrillSpace)))
	if err := s.checkDrillSpace(); err != nil {
		reason = clip(fmt.Sprintf("The node is short of space: %v.", err))
	} else if written <= r.DrillSpace {
		return nil
	}

	s.proc.Event("warning", "drill.full", fmt.Sprintf("drill %s of plan %s is ended. %s", r.ID, r.Plan, reason))
	return s.stopRun(ctx, r, stop{api.ResultFailed, reason})
}

func (s *Service) stopRun(ctx context.Context, r *runRecord, why stop) error {
	_, err := s.store.update(ctx, r.Plan, func(p *plan) error {
		if r := p.run(r.ID); r != nil {
			p.requestStop(r, why, time.Now())
		}
		return nil
	})
	s.wakeUp()
	return err
}

// drillGrace is how long a failover or move waits for drills to release the hypervisors' memory.
const drillGrace = 30 * time.Second

// endDrills stops all drills at this node for the recovery r, and waits a limited time for their
// clean-up.
func (s *Service) endDrills(ctx context.Context, r *runRecord) {
	ctx, cancel := context.WithTimeout(ctx, drillGrace)
	defer cancel()

	all, _ := s.store.cached()
	var drills []*runRecord
	for _, p := range all {
		if d := p.newest(func(d *runRecord) bool { return d.Kind == api.RunDrill && d.unfinished() && d.Node == s.node() }); d != nil && s.stopRun(ctx, d, endedBy(r)) == nil {
			drills = append(drills, d)
		}
	}

	for _, d := range drills {
		if _, err := s.follow(ctx, d.Plan, d.ID, isDone, func(api.Progress) {}); err != nil {
			s.proc.Log.Warn("a recovery starts although a drill is not cleaned up", "drill", d.ID, "err", err)
		}
	}
}

func endedBy(r *runRecord) stop {
	return stop{api.ResultCancelled, fmt.Sprintf("It was ended by %s %s of plan %s.", r.Kind, r.ID, r.Plan)}
}
