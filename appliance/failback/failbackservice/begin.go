package failbackservice

import (
	"cmp"
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/noreturn"
	"github.com/weirstor/weir/appliance/failback"
	"github.com/weirstor/weir/appliance/gateway/gate"
	"github.com/weirstor/weir/appliance/internal/cluster"
	"github.com/weirstor/weir/appliance/internal/describe"
	"github.com/weirstor/weir/raftstore/rights"
	"github.com/weirstor/weir/replicate/rpc"
)

// begin serves a request at a node.
func (s *Manager) begin(ctx context.Context, in api.FailbackRequest) (api.FailbackRun, error) {
	if in.Authorize != "" || in.Dir != "" || in.Libvirt != "" {
		return api.FailbackRun{}, fmt.Errorf("%w: a provider node cannot authorize a failback; give --dir and --libvirt at the home gateway", api.ErrInvalid)
	}

	scope, ofGateway, err := s.resolve(ctx, in.FailbackScope)
	if err != nil {
		return api.FailbackRun{}, err
	}

	in.FailbackScope = scope
	if err := noreturn.Pass(ctx); err != nil { // a stored failback needs the steps below
		return api.FailbackRun{}, err
	}

	last, _ := scope.Find(s.coordinator.Runs()) // there need not be one

	var notes []string
	err = s.coordinator.Begin(ctx, in, func() (*failback.Record, error) {
		notes = nil
		st, err := s.c.Cluster.Refresh(ctx)
		if err != nil {
			return nil, err
		}

		var order []api.RunMachine
		if ofGateway {
			order, notes = s.selectOfGateway(st, scope)
		} else if order, err = s.startOrder(ctx, st, in); err != nil {
			return nil, err
		}

		r := &failback.Record{ID: fmt.Sprintf("%s-%04x", time.Now().UTC().Format("20060102-150405"), rand.N(1<<16)), Node: s.c.Proc.CertName}
		leftOut, err := s.c.addMachines(r, st, order, scope)
		if err != nil {
			return nil, err
		}

		notes = append(notes, leftOut...)
		if len(r.Machines) == 0 {
			return nil, errNothingAway(scope, ofGateway, last, notes)
		}

		returning := s.unfinishedAtNode()
		for _, m := range r.Machines {
			if slices.ContainsFunc(returning, func(op gate.Op) bool { return op.Subject == m.Group }) {
				continue // the coordinator knows whether that is the failback of this request
			}
			if err := s.c.Gate.Check(operation(m.Group, m.Name, "")); err != nil {
				return nil, err
			}
		}

		if err := replaceHomes(r, st, in.To); err != nil {
			return nil, err
		}
		return r, s.checkHomesAdmitted(r)
	})
	if err != nil {
		return api.FailbackRun{}, err
	}

	run, _, err := s.find(ctx, in.FailbackScope, failback.Report{})
	for _, m := range run.Machines {
		if len(in.To) > 0 && err == nil { // the command at the replacement host may follow at once
			err = nodeTasks{s.c}.grant(ctx, m.GroupID, m.Home, true)
		}
		if err == nil && !m.Served {
			err = s.forgetFormerHosts(ctx, m)
		}
	}

	run.Notes = append(notes, s.stayingNotes(run)...)
	return run, err
}

// checkHomesAdmitted refuses a failback that would wait for a revoked gateway.
func (s *Manager) checkHomesAdmitted(r *failback.Record) error {
	for _, m := range r.Machines {
		if s.c.Cluster.LocalNode.IsRevoked(m.Home) {
			return api.Advise(fmt.Errorf("%w: gateway %s is revoked, so nothing can return to it", api.ErrConflict, m.Home),
				"%s", api.Steps("name its replacement with --to", api.Step("to keep attached volumes here for good, run", api.FinishCommand(m.Home))))
		}
	}
	return nil
}

// forgetFormerHosts ends the sightings of a machine at gateways outside the site of its home. Those
// of a lost host would hold up the failback forever, and a gateway that is online reports its VM
// again.
func (s *Manager) forgetFormerHosts(ctx context.Context, m api.FailbackMachine) error {
	id, err := groupID(m.GroupID)
	if err != nil {
		return err
	}

	st, err := s.c.Cluster.Refresh(ctx)
	if err != nil {
		return err
	}

	site := hostOf(st, rights.Gateway, m.Home).GetSite()
	_, err = s.c.Cluster.ChangeMachine(ctx, id, func(record *rpc.MachineRecord) error {
		for _, seen := range record.GetSightings() {
			inSite := seen.Gateway == m.Home || site != "" && hostOf(st, rights.Gateway, seen.Gateway).GetSite() == site
			if !inSite && (seen.State == rpc.SightingRunning || seen.State == rpc.SightingPaused) {
				seen.State = rpc.SightingOff
			}
		}
		return nil
	})
	return err
}

func (s *Manager) startOrder(ctx context.Context, st *rpc.StatusReply, in api.FailbackRequest) ([]api.RunMachine, error) {
	if in.Plan != "" {
		return s.c.Plans.StartOrder(ctx, in.Plan, in.Selection)
	}
	g, err := s.c.findGroup(st, in.Machine)
	if err != nil {
		return nil, err
	}
	return []api.RunMachine{{GroupID: describe.UUID(g.GetGroup())}}, nil
}

// addMachines adds the VMs and the attached volumes that are at the standby site. It returns a note
// for each other machine that runs there.
func (c Components) addMachines(r *failback.Record, st *rpc.StatusReply, order []api.RunMachine,
	scope api.FailbackScope) (notes []string, _ error) {
	for _, planned := range order {
		g := cluster.GroupByID(st, planned.GroupID)
		record, live := g.GetMachine(), g.GetMachine().GetLive()
		m := &failback.Machine{Step: planned.Step, Delay: planned.WaitSeconds, Optional: planned.Optional}
		served, away := c.servedFacts(g)
		switch name := record.GetName(); {
		case live == nil && scope.Plan != "": // a group that has moved for good returns only if it is named
		case record.GetKind() == "" && away && serverOf(g, served.Home) != "":
			m.Facts = served
			r.Machines = append(r.Machines, m)
		case live == nil:
		case record.GetKind() == "":
			notes = append(notes, api.Steps("group "+describe.GroupName(g)+withVolumes(g)+" is left out, because no gateway serves it",
				describe.Relocation(g).Action()))
		case record.GetKind() == api.SourceServer:
			notes = append(notes, "machine "+name+" is left out, because it is a physical server; it is restored in a rescue system, as reference/failback.md describes")
		case record.GetKind() != api.SourceVM:
			notes = append(notes, "machine "+name+" is left out, because it is not known as a protected VM")
		case live.GetClone() != "" && live.GetNode() != r.Node:
			return nil, api.WithAdvice(fmt.Errorf("%w: machine %s runs on a clone at node %s", api.ErrConflict, name, live.GetNode()), api.Step("run on "+live.GetNode(), scope.Command()))
		default:
			m.Facts = failback.Facts{
				Name:      name,
				Group:     planned.GroupID,
				GroupName: g.GetName(),
				Home:      record.GetHome().GetGateway(),
				Place:     placeOf(live),
				Aliases:   served.Aliases,
			}
			r.Machines = append(r.Machines, m)
		}
	}

	return notes, nil
}

// errNothingAway refuses a failback that has nothing to return. last is the scope's latest
// failback, or the zero value.
func errNothingAway(scope api.FailbackScope, ofGateway bool, last api.FailbackRun, notes []string) error {
	if last.Stage == api.StageDone {
		done := "the last failback of " + last.Title() + " is done, since " + api.TimeText(last.Ended)
		notes = slices.Concat([]string{done}, notes)
	}

	if ofGateway {
		err := fmt.Errorf("%w: gateway %s has no volumes at the standby site that a new failback could return",
			api.ErrConflict, scope.Machine)
		return api.WithAdvice(err, api.Steps(append(notes, api.Step("to see where the groups are", "weir group list"))...))
	}

	return api.WithAdvice(fmt.Errorf("%w: for %s, no protected VM runs at the standby site, and no volume is served there",
		api.ErrConflict, scope.Name()),
		api.Steps(append(notes, api.Step("to see where the machines run", "weir machine list"))...))
}

func placeOf(live *rpc.MachinePlace) failback.Place {
	p := failback.Place{Term: live.GetTerm(), Clone: live.GetClone()}
	for _, d := range live.GetDisks() {
		p.Disks = append(p.Disks, failback.Disk{
			Volume: d.GetVolume(),
			Node:   cmp.Or(d.GetNode(), live.GetNode()),
			Kind:   d.GetKind(),
			Path:   d.GetPath(),
		})
	}
	return p
}

// replaceHomes applies the values of --to.
func replaceHomes(r *failback.Record, st *rpc.StatusReply, to []string) error {
	homes := map[string]string{}
	for _, text := range to {
		old, gateway, both := strings.Cut(text, "=")
		if !both {
			old, gateway = "", old
		} else if !slices.ContainsFunc(r.Machines, func(m *failback.Machine) bool { return m.Home == old }) {
			return api.At("to", fmt.Errorf("%w: gateway %q is not the home of any of these machines", api.ErrInvalid, old))
		}
		if hostOf(st, rights.Gateway, gateway) == nil {
			return api.At("to", api.Advise(fmt.Errorf("%w: gateway %q has not contacted the cluster", api.ErrNotFound, gateway), "set up the replacement host first, and start its gateway"))
		}
		homes[old] = gateway
	}

	for _, m := range r.Machines {
		if home := cmp.Or(homes[m.Home], homes[""], m.Home); home != m.Home {
			m.Home, m.Replaces = home, m.Home
		}
		g := cluster.GroupByID(st, m.Group)
		if m.Home == "" || m.Home == protectorOf(g) || (m.Served && serverOf(g, m.Home) == "") {
			return api.Advise(fmt.Errorf("%w: %s has no home other than the host on which it is", api.ErrConflict, m.Subject()), "name the gateway of its home host with --to")
		}
	}

	return nil
}

func hostOf(st *rpc.StatusReply, role, name string) *rpc.HostRecord {
	if i := slices.IndexFunc(st.GetHosts(), func(h *rpc.HostRecord) bool { return h.GetRole() == role && h.GetName() == name }); i >= 0 {
		return st.GetHosts()[i]
	}
	return nil
}

// protectorOf returns the gateway that has a group and copies its machine, or "".
func protectorOf(g *rpc.GroupStatus) string {
	if describe.HasLeft(g) || g.GetMachine().GetProtector() != g.GetGatewayName() {
		return ""
	}
	return g.GetGatewayName()
}
