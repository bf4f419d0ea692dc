package planservice

import (
	"cmp"
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/internal/describe"
	"github.com/weirstor/weir/appliance/machine/virt"
	"github.com/weirstor/weir/appliance/monitor/judge"
	"github.com/weirstor/weir/replicate/rpc"
	"github.com/weirstor/weir/target/shell"
)

// replacement returns the group to which the machine of g is copied now, or nil if that is still g
// or there is none.
func (set groupSet) replacement(g *rpc.GroupStatus) *rpc.GroupStatus {
	m := g.GetMachine()
	if g == nil || describe.HasLeft(g) || inUse(g) && (m.GetKind() == "" || describe.HasProtector(g)) {
		return nil
	}
	for _, other := range set {
		sameMachine := m.GetIdentity() != "" && m.GetIdentity() == other.GetMachine().GetIdentity() && describe.HasProtector(other)
		if other != g && inUse(other) && (sameMachine || describe.GroupName(other) == describe.GroupName(g)) {
			return other
		}
	}
	return nil
}

// currentProblems returns what the cluster's status says against a failover of p now. Unlike the
// findings of a readiness check, these are never stored, so they begin and end with their causes.
func (p *planRecord) currentProblems(st *rpc.StatusReply, groups groupSet, now time.Time) api.Readiness {
	var f findings
	var gateways []string
	for _, m := range p.members() {
		g := groups[p.GroupIDs[m.Group]]
		if g == nil {
			continue
		}

		verdict := judge.Machine(judge.FromCluster(g, now))
		switch other := groups.replacement(g); {
		case isAway(g, p.Node) && (verdict.Kind == api.SourceVM || describe.Served(g)) && describe.FailoverTerm(g) != 0:
			f.AddProblem(fmt.Sprintf("%s has been failed over to %s", m.Group, verdict.Live.Where()),
				api.Step("To bring it home, run", "weir failback --plan "+shell.Word(p.Plan.Name)))
		case isAway(g, p.Node) && verdict.Kind == api.SourceServer && describe.HasProtector(g):
			f.AddProblem(fmt.Sprintf("%s has been failed over to %s", m.Group, verdict.Live.Where()),
				api.Step("To see how it returns, run", "weir machine show "+shell.Word(verdict.Name)))
		case isAway(g, p.Node) && verdict.Kind == "" && describe.Served(g):
			f.AddProblem(fmt.Sprintf("%s has been moved to %s", m.Group, verdict.Live.Where()),
				api.Step("To bring it home, run", "weir failback --plan "+shell.Word(p.Plan.Name)))
		case isAway(g, p.Node) && verdict.Kind == "":
			f.AddProblem(fmt.Sprintf("%s has been cut over or failed over, and no gateway protects its volumes", m.Group), "")
		case isAway(g, p.Node):
			f.AddProblem(fmt.Sprintf("%s has been cut over or failed over, and no gateway protects its machine", m.Group), "")
		case other != nil:
			f.AddProblem(fmt.Sprintf("%s was replaced by the new group %s, so a failover would start from outdated data", m.Group, describe.GroupName(other)),
				"Set the plan again with that group.")
		case !inUse(g):
			f.AddProblem(fmt.Sprintf("Gateway %s no longer replicates %s", g.GetGatewayName(), m.Group),
				"Restore the group, or remove it from the plan.")
		case verdict.Unready != "" && verdict.Kind == "":
			f.AddProblem(strings.ToUpper(verdict.Unready[:1])+verdict.Unready[1:], api.Step("For details, run", "weir status"))
		case verdict.Unready != "":
			f.AddProblem(strings.ToUpper(verdict.Unready[:1])+verdict.Unready[1:],
				api.Step("For details, run", "weir machine show "+shell.Word(verdict.Name)))
		}

		if !verdict.Away {
			gateways = append(gateways, g.GetGatewayName())
		}
	}

	if risk := describe.SiteRisk(st, gateways); risk != nil {
		f.AddProblem(fmt.Sprintf("The plan depends on the source site: %s", risk.Reason),
			fmt.Sprintf("See the runbook of the alert %s.", risk.Rule))
	}

	return api.Readiness{Problems: bounded(f.Problems), Cause: f.Cause}
}

// isAway reports whether a plan at the node has nothing to fail over for the group, because its
// machine has already left.
func isAway(g *rpc.GroupStatus, node string) bool {
	return describe.HasLeft(g) || describe.Adopted(g) && g.GetMachine().GetLive().GetNode() == node
}

// leftAt returns the term that identifies the failover or cutover of a group, if it has left its
// gateway.
func leftAt(g *rpc.GroupStatus) uint64 { return cmp.Or(describe.FailoverTerm(g), g.GetTerm()) }

// recordDomains adds the domains that a failover or a move has started to the records of their
// machines. A domain is recorded as soon as it starts, so that resumeLostRun finds it, and once
// more with its result when the run is ending.
func (s *Service) recordDomains(ctx context.Context, r *runRecord, groups groupSet, ending bool) {
	for _, m := range r.Machines {
		g := groups[m.GroupID]
		seen := g.GetMachine().GetLive()
		id, err := rpc.ToGroup(g.GetGroup())
		if err != nil || !hasDomain(m) || r.Terms[m.GroupID] != leftAt(g) || seen.GetNode() != s.node() || seen.GetRun() == r.ID && !ending || !startedFrom(g, m) {
			continue
		}

		_, err = s.cluster.ChangeMachine(ctx, id, func(record *rpc.MachineRecord) error {
			if live := record.GetLive(); live != nil && live.GetSince() == seen.GetSince() {
				live.Hypervisor, live.Domain, live.Run = m.Hypervisor, m.Domain, r.ID
				if s.proc.Config.Hypervisors[m.Hypervisor].Libvirt == virt.SystemURI { // gateways read the record, and must learn no address
					live.Libvirt = virt.SystemURI
				}
				live.Running = live.Running || succeeded(m.Result) && !m.Off
			}
			return nil
		})
		if err != nil {
			s.proc.Log.Warn("cannot record the domain of a machine yet", "group", m.Group, "err", err)
			return
		}
	}
}

func hasDomain(m api.RunMachine) bool {
	return !m.Serve && (!m.Started.IsZero() || m.Result == api.ResultDefined)
}

func countStarted(run api.Run) (n int) {
	for _, m := range run.Machines {
		if hasDomain(m) {
			n++
		}
	}
	return n
}

// startedFrom reports whether the live place of a group has the point of m, as far as the cluster
// knows.
func startedFrom(g *rpc.GroupStatus, m api.RunMachine) bool {
	point := g.GetMachine().GetLive().GetPoint()
	return point == nil || point.GetDigest() == m.Point.Digest
}

// resumeLostRun makes the new run r continue the failover that has started its machines at this
// node, if the record of that run was lost with Raft's state or with the plan. The domains have the
// ID of that run as their mark.
func (s *Service) resumeLostRun(p *plan, r *runRecord, groups groupSet) {
	for i := range r.Machines {
		m := &r.Machines[i]
		g := groups[m.GroupID]
		live := g.GetMachine().GetLive()
		lost := describe.FailoverTerm(g) != 0 && live.GetNode() == s.node() && live.GetRun() != "" && p.run(live.GetRun()) == nil
		if lost && (r.At == "" || startedFrom(g, *m)) && (len(r.Restarted) == 0 || r.ID == live.GetRun()) {
			m.Domain, m.Hypervisor, m.Point = live.GetDomain(), live.GetHypervisor(), describe.Place(live).Point
			r.ID, r.Restarted = live.GetRun(), append(r.Restarted, m.GroupID)
			r.recordTerms(groups)
		}
	}
}
