package planservice

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/internal/describe"
	"github.com/weirstor/weir/replicate/rpc"
)

// moveDraft is the run that would serve a request for a planned move. It continues the plan's
// latest move, as long as machines of that move are at the standby site.
type moveDraft struct {
	*runRecord
	last     *runRecord      // the move that it continues, or nil
	selected map[string]bool // group IDs
	added    map[string]bool // the selected groups that are still at home
}

// leftHome also counts a machine that a gateway at the standby site has adopted.
func leftHome(g *rpc.GroupStatus) bool {
	return describe.HasLeft(g) || describe.Served(g) || (g.GetMachine().GetKind() != "" && g.GetMachine().GetLive() != nil)
}

// hasMoved reports whether the move r is the reason why a machine has left its home.
func (r *runRecord) hasMoved(m api.RunMachine, g *rpc.GroupStatus) bool {
	switch term := r.Terms[m.GroupID]; {
	case !leftHome(g) || describe.FailoverTerm(g) != 0 || len(m.Disks) == 0:
		return false
	case g.GetMachine().GetLive().GetRun() == r.ID:
		return true
	case term != 0:
		return term == leftAt(g) || term == g.GetMachine().GetLive().GetTerm()
	}
	return r.State == api.RunWaiting || r.Cutover != nil && !r.Cutover.Switched.IsZero()
}

// moveTerms returns the terms at which the machines of the move r have left. A gateway that adopts
// one begins another term.
func (r *runRecord) moveTerms(groups groupSet) map[string]uint64 {
	terms := map[string]uint64{}
	for _, m := range r.Machines {
		if g := groups[m.GroupID]; r.hasMoved(m, g) {
			terms[m.GroupID] = cmp.Or(r.Terms[m.GroupID], leftAt(g))
		}
	}
	return terms
}

// draftMove does not modify p.
func (s *Service) draftMove(p *plan, groups groupSet, in api.Selection) (d moveDraft, err error) {
	if d.selected, err = p.selected(groups, in); err != nil {
		return d, err
	}

	d.runRecord, d.added = s.newRun(p, api.RunMove), map[string]bool{}
	planned := d.Machines
	d.Machines = nil

	if last := p.newest(func(r *runRecord) bool { return r.Kind == api.RunMove }); last != nil {
		d.Machines = slices.DeleteFunc(slices.Clone(last.Machines), func(m api.RunMachine) bool { return !last.hasMoved(m, groups[m.GroupID]) })
		if len(d.Machines) > 0 || last.unfinished() {
			d.last, d.ID, d.Node = last, last.ID, last.Node
		}
		retry := map[string]bool{} // a failed machine would keep the later steps from starting
		for _, m := range d.Machines {
			retry[m.GroupID] = d.selected[m.GroupID] || m.Result != api.ResultSkipped
		}
		d.reopenOnly(p, retry)
		d.Terms = last.moveTerms(groups)
	}

	for _, m := range planned {
		if g := groups[m.GroupID]; d.selected[m.GroupID] && !leftHome(g) {
			keepPower(&m, g)
			d.Machines, d.added[m.GroupID] = append(d.Machines, m), true
		}
	}

	slices.SortStableFunc(d.Machines, func(a, b api.RunMachine) int { return cmp.Compare(a.Step, b.Step) })
	d.State = api.RunWaiting
	return d, nil
}

// keepPower leaves a VM off that is off at home, unless the plan says otherwise.
func keepPower(m *api.RunMachine, g *rpc.GroupStatus) {
	switch m.Off, m.PowerReason = false, ""; {
	case m.Start == api.StartNever:
		m.Off, m.PowerReason = true, "The plan says that it is never started."
	case m.Start == "" && describe.Power(g.GetMachine()) == api.PowerOff:
		m.Off, m.PowerReason = true, "It was off before the move."
	}
}

func isPending(m api.RunMachine) bool { return m.Phase != api.MachineDone }

// served reports whether the latest move is already starting, or has started, all that the draft
// would.
func (d moveDraft) served() bool {
	return d.last != nil && len(d.added) == 0 && (d.last.State == api.RunRunning || succeeded(d.last.Result) && !d.hasWork())
}

// checkMove refuses a draft that has nothing to do or that this node cannot begin now.
func (s *Service) checkMove(p *plan, d moveDraft) error {
	if other := p.active(s.node()); other != nil && (other.State != api.RunWaiting || other.Cutover != nil) {
		return api.Advise(busy(other), "%s", api.Steps("wait for it, and repeat the command", stopAdvice(other)))
	}
	if d.Node != s.node() {
		return api.Advise(fmt.Errorf("%w: move %s of plan %s belongs to node %s", api.ErrConflict, d.ID, d.Plan, d.Node), "run the command on %s", d.Node)
	}
	if len(d.Machines) == 0 {
		return api.Advise(fmt.Errorf("%w: none of these machines of plan %s is at its home site", api.ErrConflict, d.Plan), "%s", api.Step("to see where they run", "weir machine list"))
	}
	return nil
}

// obstacles returns the problems that keep the given groups from starting at this node together, or
// "".
func (s *Service) obstacles(ctx context.Context, p *plan, groups groupSet, ids map[string]bool) (string, error) {
	if len(ids) == 0 {
		return "", nil
	}
	found, err := s.checkReadiness(ctx, p.only(ids), groups)
	return strings.Join(found.Problems, " "), err
}

// standbyDisks returns a filled disk for each volume of a machine. A move records them, because the
// cluster forgets a disk when the cutover detaches it.
func standbyDisks(m api.RunMachine, g *rpc.GroupStatus, disks []api.Disk, node string) (out []api.RunDisk, _ error) {
	for _, v := range g.GetVolumes() {
		own := disksOf(m.GroupID, v, disks, node)
		i := slices.IndexFunc(own, isFilled)
		if i < 0 {
			return nil, fmt.Errorf("%w: %s has no filled standby disk for volume %s on node %s", api.ErrConflict, m.Group, v.GetName(), node)
		}
		out = append(out, api.RunDisk{ID: own[i].ID, Volume: v.GetName(), Kind: own[i].Kind, Place: own[i].Place})
	}
	return out, nil
}

// disksOf returns the standby disks of a volume that a node can reach.
func disksOf(groupID string, v *rpc.VolumeState, disks []api.Disk, node string) []api.Disk {
	return slices.DeleteFunc(slices.Clone(disks), func(d api.Disk) bool {
		return d.GroupID != groupID || d.VolumeID != describe.UUID(v.GetVolume()) || !reachable(d.Kind, d.Node, node)
	})
}

func isFilled(d api.Disk) bool { return describe.UsableDisk(d.State) && d.Point.Digest != "" }

func withIDs(disks []api.Disk, ids []string) []api.Disk {
	return slices.DeleteFunc(slices.Clone(disks), func(d api.Disk) bool { return !slices.Contains(ids, d.ID) })
}

// isCutOver reports whether the cluster confirms that nothing else writes to the disks of a machine
// in the waiting move r.
func (r *runRecord) isCutOver(m api.RunMachine, g *rpc.GroupStatus, disks []api.Disk) bool {
	return r.hasMoved(m, g) && !slices.ContainsFunc(m.Disks, func(own api.RunDisk) bool {
		return slices.ContainsFunc(disks, func(d api.Disk) bool { return d.ID == own.ID })
	})
}

// startMove lets the worker start the pending machines, all of which must be cut over.
func (s *Service) startMove(ctx context.Context, p *plan, r *runRecord, groups groupSet) {
	for i := range r.Machines {
		if m := &r.Machines[i]; m.Domain == "" && m.Served == nil && leftHome(groups[m.GroupID]) {
			m.Point, _ = s.choosePoint(ctx, groups[m.GroupID], api.PlanPoints{}, false) // the newest point needs no call
		}
	}
	r.Terms = r.moveTerms(groups)
	r.State, r.Started = api.RunRunning, time.Now()
	p.start(r)
}
