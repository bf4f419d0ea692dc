package planservice

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"os/exec"
	"slices"
	"strings"
	"time"

	"github.com/dustin/go-humanize"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/internal/cluster"
	"github.com/weirstor/weir/appliance/internal/daemon"
	"github.com/weirstor/weir/appliance/internal/describe"
	"github.com/weirstor/weir/appliance/machine/hostconfig"
	"github.com/weirstor/weir/replicate/rpc"
	"github.com/weirstor/weir/target"
	"github.com/weirstor/weir/target/shell"
)

const (
	checkEvery   = time.Hour
	recheckEvery = 5 * time.Minute // for a plan that is not ready, so that its alert ends soon after a repair
	checkStale   = 3 * checkEvery
	checkTimeout = 2 * time.Minute
	maintainPoll = 5 * time.Second
	findingsMax  = 32  // problems of a plan, and likewise warnings
	causeMax     = 500 // characters of the stored cause
)

// CheckPlan implements admin.Plans.
func (s *Service) CheckPlan(ctx context.Context, name string) (api.PlanStatus, error) {
	s.trials.forget()
	return s.renewReadiness(ctx, name)
}

// renewReadiness checks a plan. The result is stored only at the plan's own node, because other
// nodes have other hypervisors.
func (s *Service) renewReadiness(ctx context.Context, name string) (api.PlanStatus, error) {
	p, groups, err := s.viewOne(ctx, name)
	if err != nil {
		return api.PlanStatus{}, err
	}

	basis := s.basis(ctx, &p.planRecord, groups, nicCache{})
	found, err := s.checkReadiness(ctx, &p.planRecord, groups)
	if err == nil && p.Node == s.node() {
		_, err = s.updatePlan(ctx, name, groups, func(now *plan) error {
			if now.Changed.Equal(p.Changed) {
				now.Readiness, now.Basis = found, basis
			}
			return nil
		})
	}

	checked := *p
	checked.Readiness, checked.unchecked = found, nil
	return s.status(&checked, groups), err
}

// checkReadiness finds what would make a run of p fail at this node. An error means that the
// cluster could not be asked.
func (s *Service) checkReadiness(ctx context.Context, p *planRecord, groups groupSet) (api.Readiness, error) {
	limited, cancel := context.WithTimeout(ctx, checkTimeout)
	defer cancel()

	disks, err := s.cluster.Disks(limited)
	if err != nil {
		return api.Readiness{}, err
	}

	p = p.only(p.memberIDs())
	machines, errs := make([]api.Machine, len(p.Plan.Machines)), make([]error, len(p.Plan.Machines))
	daemon.InParallel(len(machines), func(i int) {
		if g := groups[p.GroupIDs[p.Plan.Machines[i].Group]]; g != nil && !p.Plan.Machines[i].Serve {
			machines[i], errs[i] = s.newestMachine(limited, g)
		}
	})

	var f findings
	var served []string
	booted := p.memberIDs()
	definitions := map[string]api.MachineDefinition{}
	for i, m := range p.Plan.Machines {
		g := groups[p.GroupIDs[m.Group]]
		switch {
		case g == nil:
			f.AddProblem(fmt.Sprintf("The cluster no longer has the group that was called %s", m.Group),
				"Remove it from the plan, or set the plan again.")
			continue
		case s.needsNoCheck(g):
			continue
		case m.Serve:
			served = append(served, p.GroupIDs[m.Group])
			delete(booted, p.GroupIDs[m.Group])
			continue
		case errs[i] != nil:
			f.AddProblem(fmt.Sprintf("The definition of %s cannot be read: %v", m.Group, errs[i]), "")
		case machines[i].Source == api.MachineDetected:
			f.warn("%s has no stored machine definition, so its hardware is guessed. %s", m.Group,
				api.Step("To store one, run on "+g.GetGatewayName(), "weir group machine "+shell.Word(g.GetName())+" --from FILE"))
		}

		if holdsOnlyData(g, machines[i]) {
			f.warn("%s has no boot loader. If hosts attach its volumes, change its entry to {group: %[1]s, serve: true}.", m.Group)
		}
		if home := g.GetMachine().GetHome(); g.GetMachine().GetKind() == api.SourceVM && len(home.GetDisks()) > 0 && home.GetLibvirt() == "" {
			f.warn("%s cannot fail back to its host, because it is not a VM of libvirt.", m.Group)
		}

		f.checkUsable(m, machines[i])
		definitions[m.Group] = machines[i].Definition
		f.checkVolumes(m.Group, g, disks, s.node())
		f.checkChecks(m, s.proc.Config.CheckHooks)
	}

	s.checkNode(&f, p.Plan)
	if len(f.Problems) == 0 {
		s.tryFailovers(limited, &f, p.only(booted), groups)
	}

	s.checkServing(limited, &f, served)
	hosts := s.hypervisors.Check(limited, s.toStart(p, groups), definitions)
	if len(f.Problems)+len(hosts.Problems) == 0 {
		f.Warnings = append(f.Warnings, hosts.Warnings...)
		hosts = s.trials.check(limited, s.hypervisors, s.standbyFiles(p, definitions, disks))
	}

	return api.Readiness{
		Checked:  s.proc.Clock.Now(),
		Cause:    fmt.Sprintf("%.*s", causeMax, cmp.Or(f.Cause, hosts.Cause)),
		Problems: bounded(f.Problems, hosts.Problems),
		Warnings: bounded(f.Warnings, hosts.Warnings),
	}, ctx.Err()
}

// needsNoCheck reports whether a machine is away, which currentProblems reports, or a move has
// started it at this node. The points of a moved machine name the bridges of this site, and its
// domain would count as a conflict.
func (s *Service) needsNoCheck(g *rpc.GroupStatus) bool {
	live := g.GetMachine().GetLive()
	return isAway(g, s.node()) || live.GetDomain() != "" && live.GetNode() == s.node()
}

// toStart returns the plan with the machines that a failover would define now. Those that would
// stay off have api.StartNever.
func (s *Service) toStart(p *planRecord, groups groupSet) api.RecoveryPlan {
	out := p.Plan // the domain of a machine that has left is not an obstacle, but the machine itself
	out.Machines = slices.DeleteFunc(p.members(), func(m api.PlanMachine) bool { return s.needsNoCheck(groups[p.GroupIDs[m.Group]]) })
	for i, m := range out.Machines {
		if off, _ := groups.staysOff(m, groups[p.GroupIDs[m.Group]], time.Time{}, s.proc.Clock.Now()); off {
			out.Machines[i].Start = api.StartNever
		}
	}
	return out
}

// tryFailovers makes dry runs of a plain failover, and of one to a chosen point, which needs a new
// disk for every volume.
func (s *Service) tryFailovers(ctx context.Context, f *findings, p *planRecord, groups groupSet) {
	in := api.FailoverGroupsRequest{
		Groups:  slices.Collect(maps.Values(p.GroupIDs)),
		Instant: true,
		DryRun:  true,
		Points:  map[string]string{},
	}

	if in.Groups = slices.DeleteFunc(in.Groups, func(id string) bool { return s.needsNoCheck(groups[id]) }); len(in.Groups) == 0 {
		return
	}

	if _, err := s.failovers.FailoverGroups(ctx, in, func(api.Progress) {}); err != nil {
		const intro = "A failover without further options would be refused"
		r := refusalOf(err)
		if errors.Is(err, target.ErrNoSpace) {
			f.AddProblem(intro+": "+r.cause, r.advice)
		} else {
			f.warn("%s", r.after(intro))
		}
		return
	}

	for _, id := range in.Groups {
		in.Points[id] = cluster.ExactLabel(groups[id].GetHead())
	}

	if _, err := s.failovers.FailoverGroups(ctx, in, func(api.Progress) {}); errors.Is(err, target.ErrNoSpace) {
		f.warn("%s", refusalOf(err).after("A failover to an earlier point would be refused"))
	}
}

// newestMachine returns the machine of a group at its newest point.
func (s *Service) newestMachine(ctx context.Context, g *rpc.GroupStatus) (api.Machine, error) {
	ctx, cancel := context.WithTimeout(ctx, cluster.LongTimeout)
	defer cancel()
	info, _, err := s.findPoint(ctx, api.RunMachine{GroupID: describe.UUID(g.GetGroup()), Point: describe.RPCPoint(g.GetHead())})
	if err != nil {
		return api.Machine{}, err
	}
	return s.machines.At(ctx, info)
}

type findings struct{ api.Readiness }

func (f *findings) warn(format string, args ...any) {
	f.Warnings = append(f.Warnings, fmt.Sprintf(format, args...))
}

func (f *findings) checkVolumes(group string, g *rpc.GroupStatus, disks []api.Disk, node string) {
	var without []string
	var compared int64
	for _, v := range g.GetVolumes() {
		usable := slices.DeleteFunc(slices.Clone(disks), func(d api.Disk) bool {
			return d.GroupID != describe.UUID(g.GetGroup()) || d.VolumeID != describe.UUID(v.GetVolume()) || !describe.UsableDisk(d.State)
		})
		switch {
		case v.GetPartial():
			f.AddProblem(fmt.Sprintf("The first sync of volume %s of %s is not complete", v.GetName(), group), "")
		case len(usable) == 0 && !describe.Exempt(g, v):
			without = append(without, v.GetName())
		case len(usable) > 0 && !slices.ContainsFunc(usable, func(d api.Disk) bool { return reachable(d.Kind, d.Node, node) }):
			f.AddProblem(fmt.Sprintf("The standby disk of volume %s of %s is on node %s, where the hypervisors of node %s cannot open it", v.GetName(), group, usable[0].Node, node),
				fmt.Sprintf("Add one on node %s.", node))
		case slices.ContainsFunc(usable, func(d api.Disk) bool { return hostconfig.DiskKind(d.Kind) != hostconfig.File }):
			compared += v.GetSize()
		}
	}

	if compared > 0 {
		f.warn("A failover reads the block devices and NBD exports of %s in full before it starts the machine, which takes %s. "+
			"If nothing else can have written to them, the failover's option --skip-compare saves that time.", group, describe.ReadTime(compared))
	}

	if len(without) > 0 {
		f.warn("%s has no usable standby disk for %s. A failover uses a clone instead, but a move needs the disk.", group, strings.Join(without, ", "))
	}
}

// reachable reports whether a hypervisor of node can open a standby disk. A path of another node
// may exist here too, with other content.
func reachable(kind, diskNode, node string) bool {
	return diskNode == node || hostconfig.DiskKind(kind) == hostconfig.NBD
}

func (f *findings) checkChecks(m api.PlanMachine, hooks map[string]string) {
	if len(m.Checks) == 0 {
		f.warn("%s has no checks, so a drill can only show that it was started.", m.Group)
	}
	for _, c := range m.Checks {
		if c.Kind != api.CheckHook {
			continue
		}
		if _, err := exec.LookPath(hooks[c.Argument]); err != nil {
			f.AddProblem(fmt.Sprintf("Hook %s, which checks %s, is not a program in this node's setting check_hooks: %v", c.Argument, m.Group, errors.Unwrap(err)), "")
		}
	}
}

func (s *Service) checkNode(f *findings, p api.RecoveryPlan) {
	onlyServes := len(p.Machines) > 0 && !slices.ContainsFunc(p.Machines, func(m api.PlanMachine) bool { return !m.Serve })
	if s.proc.Addresses().NBDListeners == "" && !onlyServes {
		f.AddProblem(fmt.Sprintf("Node %s serves no clones, which drills and failovers to an earlier point need", s.node()),
			"Give it the setting serve_nbd, such as 127.0.0.1:10810.")
	}
	if s.proc.Config.AllowsDisksAnywhere() {
		f.warn("Node %s has the setting disk_places: anywhere, so a gateway can choose any file or device there as a standby disk. Remove it, or list the places.", s.node())
	}
	if available := s.cloneSpace().Available(); available < p.DrillSpace && !onlyServes {
		f.warn("A drill may write %s, and the node's data directory has %s free above its reserve. Set a smaller drill_space.", humanize.IBytes(uint64(p.DrillSpace)), humanize.IBytes(uint64(available)))
	}
}

// bounded joins lists of findings, without repetitions and within findingsMax.
func bounded(lists ...[]string) (out []string) {
	seen := map[string]bool{}
	for _, text := range slices.Concat(lists...) {
		if !seen[text] && len(out) < findingsMax {
			out = append(out, clip(text))
		}
		seen[text] = true
	}
	if more := len(seen) - len(out); more > 0 {
		out = append(out, fmt.Sprintf("There are %d more.", more))
	}
	return out
}

// textMax limits the bytes of a message in a record.
const textMax = 600

func clip(text string) string {
	if len(text) <= textMax {
		return text
	}
	return strings.ToValidUTF8(text[:textMax], "") + "…"
}
