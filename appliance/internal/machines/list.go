package machines

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/internal/describe"
	"github.com/weirstor/weir/raftstore/rights"
	"github.com/weirstor/weir/replicate/rpc"
	"github.com/weirstor/weir/target/shell"
)

// MachineList implements admin.Machines.
func (s *Service) MachineList() (api.MachineList, error) {
	if err := s.proc.CheckStarted(); err != nil {
		return api.MachineList{}, err
	}
	seen, disks, _ := s.cluster.Latest()
	v := view{own: s.Status(), self: s.proc.CertName, seen: cmp.Or(seen, s.lastKnown.Load()), disks: disks, stale: seen == nil, failback: s.Failback}
	return v.list(), nil
}

// MachineStatus implements admin.Machines.
func (s *Service) MachineStatus(name string) (api.MachineStatus, error) {
	list, err := s.MachineList()
	if err != nil {
		return api.MachineStatus{}, err
	}
	for _, matches := range []func(api.MachineStatus) bool{
		func(m api.MachineStatus) bool { return m.Name == name },
		func(m api.MachineStatus) bool {
			return m.GroupID == name || m.Group == name || m.Group == s.proc.CertName+"/"+name
		},
	} {
		if i := slices.IndexFunc(list.Items, matches); i >= 0 {
			return list.Items[i], nil
		}
	}
	return api.MachineStatus{}, api.Advise(fmt.Errorf("%w: machine %q", api.ErrNotFound, name), "%s", api.Step("to list the machines", "weir machine list"))
}

// view is the cached state from which a daemon describes the machines.
type view struct {
	own      api.Status
	self     string
	seen     *rpc.StatusReply
	disks    []*rpc.DiskStatus
	stale    bool
	failback func(groupID string) (reason, next, at string)
}

func (v view) list() api.MachineList {
	out := api.MachineList{Items: []api.MachineStatus{}, Hosts: v.hosts(), Stale: v.stale}
	groups, local := map[string]api.Group{}, map[string]api.Group{}
	described := v.own.Groups
	if v.own.Role != api.RoleProvider || v.stale {
		described, _ = describe.Groups(v.seen, v.disks, v.own.Now)
		for _, g := range v.own.Groups {
			local[g.ID] = g
		}
	}
	for _, g := range described {
		groups[g.ID] = g
	}
	current := map[string]*rpc.GroupStatus{} // by the name of the machine
	for _, g := range v.seen.GetGroups() {
		m := g.GetMachine()
		isMachine := m.GetKind() != "" || m != nil && describe.FailedOver(g) || len(describe.OtherCopies(m)) > 0
		visible := len(g.GetVolumes()) > 0 || g.GetHeadTime() == 0 && g.GetKept() != nil && describe.HasProtector(g)
		if other := current[m.GetName()]; isMachine && visible && (other == nil || describe.Supersedes(g, other)) {
			current[m.GetName()] = g
		}
	}
	for _, seen := range current {
		id := describe.UUID(seen.GetGroup())
		g, isLocal := local[id]
		if delete(local, id); !isLocal || seen.GetGatewayName() != v.self {
			g = groups[id]
		}
		out.Items = append(out.Items, v.machine(g, seen))
	}
	for _, g := range local { // the cluster has no record of these yet
		if p := g.Protection; p != nil {
			m := &rpc.MachineRecord{}
			observation{holds: true, protection: p, place: &rpc.MachineHome{Gateway: v.self}}.update(m, v.own.Now)
			m.Name = cmp.Or(g.Machine, g.Name)
			out.Items = append(out.Items, v.machine(g, &rpc.GroupStatus{Name: g.Name, GatewayName: v.self, Machine: m}))
		}
	}
	slices.SortFunc(out.Items, func(a, b api.MachineStatus) int {
		return cmp.Or(strings.Compare(a.Name, b.Name), strings.Compare(a.GroupID, b.GroupID))
	})
	return out
}

// hosts lists this gateway, or at a node the gateways that have not been revoked.
func (v view) hosts() []api.MachineHost {
	if v.own.Role != api.RoleProvider {
		return []api.MachineHost{{Gateway: v.self, Hostname: hostname(), Page: v.own.Addresses.Page, Unprotected: v.own.UnprotectedVMs}}
	}
	out, revoked := []api.MachineHost{}, map[string]bool{}
	for _, g := range v.seen.GetGroups() {
		if g.GetContact().GetState() == api.GatewayRevoked {
			revoked[g.GetGatewayName()] = true
		}
	}
	for _, h := range v.seen.GetHosts() {
		if h.GetRole() != rights.Gateway || revoked[h.GetName()] {
			continue
		}
		host := api.MachineHost{Gateway: h.GetName(), Hostname: h.GetHostname(), Site: h.GetSite()}
		if page := h.GetPage(); strings.HasPrefix(page, "https://") || strings.HasPrefix(page, "http://") {
			host.Page = page
		}
		for _, vm := range h.GetUnprotected() {
			host.Unprotected = append(host.Unprotected, api.UnprotectedVM{Name: vm.GetName(), Reason: vm.GetReason(), Failed: vm.GetFailed()})
		}
		out = append(out, host)
	}
	return out
}

// machine describes the machine of a group, which this daemon describes as g and the cluster as seen.
func (v view) machine(g api.Group, seen *rpc.GroupStatus) api.MachineStatus {
	m := seen.GetMachine()
	plan, drill := api.PlanOf(v.own.Plans, g.ID)
	out := api.MachineStatus{Name: m.GetName(), Kind: m.GetKind(), Identity: m.GetIdentity(), Group: describe.GroupName(seen), GroupID: g.ID,
		Home: describe.Home(m.GetHome()), Live: describe.LivePlace(m), Away: m.GetLive() != nil || g.Elsewhere != nil, Copies: describe.OtherCopies(m),
		Every: float64(m.GetEveryMs()) / 1000, LastRound: describe.Time(seen.GetHeadTime()), Compared: describe.Time(m.GetCompared()), Recovery: g.Recovery,
		Plan: plan, LastDrill: drill.LastDrill, Drilled: drill.Drilled}
	if out.Away && m.GetLive() == nil { // it left under an earlier release, and no node has a record of its disks
		out.Live = api.MachinePlace{}
	}
	if describe.HasProtector(seen) {
		out.Protector = m.GetProtector()
	}
	if v.stale && g.Gateway != nil {
		out.State, out.Reason, out.Recovery = api.MachineUnknown, "the cluster does not answer", api.Recovery{State: api.RecoveryUnknown, StandbyUnknown: true}
		return out
	}
	if p := g.Protection; p != nil {
		out.Compared = p.Compared
	}
	if out.Protector != "" && g.LagSeconds > 0 {
		out.LastRound = v.own.Now.Add(-time.Duration(g.LagSeconds * float64(time.Second)))
	}
	v.judge(&out, g, seen)
	return out
}

// judge sets the state of a machine, and its next command.
func (v view) judge(out *api.MachineStatus, g api.Group, seen *rpc.GroupStatus) {
	set := func(state api.MachineState, reason, next, at string) {
		out.State, out.Reason, out.Next, out.NextAt = state, reason, next, at
	}
	m, r, gateway := seen.GetMachine(), g.Recovery, "gateway "+seen.GetGatewayName()
	quotedSubject, details := shell.Word(out.Name), "weir protect show "+shell.Word(seen.GetName())
	if out.Plan != "" {
		quotedSubject = "--plan " + shell.Word(out.Plan)
	}
	switch {
	case len(out.Copies) > 0:
		other, verb := out.Copies[0], "shutdown"
		if other.Power == rpc.SightingPaused {
			verb = "destroy"
		}
		if set(api.MachineTwoCopies, describe.TwoCopies(m), "", ""); other.Domain != "" && other.Libvirt != "" {
			out.Next, out.NextAt = shell.Join("virsh", "-c", other.Libvirt, verb, "--domain", other.Domain), other.Where()
		}
		return
	case describe.FailoverTerm(seen) != 0 || g.Elsewhere != nil && g.Elsewhere.FailedOver:
		set(api.MachineFailedOver, cmp.Or(r.Reason, "it is protected at the standby site"), firstCommand(r.Action), "a gateway that can reach its disks")
		if out.Kind == api.SourceVM {
			out.Next, out.NextAt = "weir failback "+quotedSubject, out.Live.Where()
		} else if out.Kind == "" { // it may be a protected machine whose gateway was lost before the upgrade
			out.Reason += "; " + api.ProtectorAdvice
		}
	case g.Elsewhere != nil:
		set(api.MachineMoved, r.Reason, firstCommand(r.Action), out.Live.Where())
	case g.GatewayMissed():
		set(api.MachineUnprotected, g.Gateway.Text(), "weir failover "+quotedSubject, "a node, if the machine's site is lost")
	case seen.GetHeadTime() == 0 && g.Committed.End == 0, r.State == api.RecoveryFirstSync:
		out.Recovery.Loss = api.Loss{}
		set(api.MachineAtRisk, "its first copy is not complete", details, gateway)
	case r.State == api.RecoveryNotNeeded:
		set(api.MachineRetired, r.Reason, "", "")
	case r.State == api.RecoveryUnprotected:
		set(api.MachineUnprotected, r.Reason, firstCommand(r.Action), gateway)
	case r.State == api.RecoveryBehind:
		set(api.MachineOverdue, r.Reason, details, gateway)
	case r.AtRisk():
		set(api.MachineAtRisk, r.Reason, firstCommand(r.Action), gateway)
	case g.Protection != nil && g.Protection.Failing():
		set(api.MachineAtRisk, g.Protection.Reason, details, gateway)
	case r.State == api.RecoveryUnknown || r.State == "":
		set(api.MachineUnknown, cmp.Or(r.Reason, g.Health.Reason), "", "")
	case out.LastDrill == api.ResultFailed:
		set(api.MachineAtRisk, "it failed its last drill", "weir recovery report "+shell.Word(out.Plan), "a node")
	default:
		set(api.MachineProtected, "", "", "")
	}
	if v.failback != nil {
		if reason, next, at := v.failback(out.GroupID); reason != "" {
			set(out.State, reason, next, at)
		}
	}
	if out.Next == "" {
		out.NextAt = ""
	}
}

// firstCommand returns the first command in advice that api.Step has formatted, or "".
func firstCommand(advice string) string {
	for line := range strings.Lines(advice) {
		if strings.HasPrefix(line, "  ") {
			return strings.TrimSpace(line)
		}
	}
	return ""
}
