package machineservice

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/internal/describe"
	"github.com/weirstor/weir/appliance/monitor/judge"
	"github.com/weirstor/weir/raftstore/rights"
	"github.com/weirstor/weir/replicate/rpc"
)

// MachineList implements admin.Machines.
func (s *Service) MachineList() (api.MachineList, error) {
	if err := s.proc.CheckStarted(); err != nil {
		return api.MachineList{}, err
	}

	seen, disks, _ := s.cluster.Latest()
	known := cmp.Or(seen, s.lastKnown.Load())
	out := api.MachineList{Items: []api.MachineStatus{}, Hosts: s.hosts(known), Stale: seen == nil}
	for _, f := range s.withOwnFacts(currentMachines(s.ClusterFacts(known, disks, s.Plans()))) {
		if text, next, at := s.Failback(f.Group.ID); text != "" {
			f.Operation = judge.Operation{Name: api.OperationFailback, Text: text, Next: next, NextAt: at}
		}
		m := judge.Machine(f).MachineStatus
		if out.Stale && f.Group.Gateway != nil { // outdated facts give only the last known places
			m.State, m.Reason, m.Next, m.NextAt = api.MachineUnknown, "the cluster does not answer", "", ""
			m.LastRound, m.Recovery = f.Group.Committed.Time, api.Recovery{State: api.RecoveryUnknown, StandbyUnknown: true}
		}
		out.Items = append(out.Items, m)
	}

	slices.SortFunc(out.Items, func(a, b api.MachineStatus) int {
		return cmp.Or(strings.Compare(a.Name, b.Name), strings.Compare(a.GroupID, b.GroupID))
	})

	return out, nil
}

// MachineStatus implements admin.Machines.
func (s *Service) MachineStatus(name string) (api.MachineStatus, error) {
	list, err := s.MachineList()
	if err != nil {
		return api.MachineStatus{}, err
	}

	for _, retired := range []bool{false, true} {
		items := slices.DeleteFunc(slices.Clone(list.Items), func(m api.MachineStatus) bool { return m.FreeAt.IsZero() == retired })
		switch found := s.matching(items, name); len(found) {
		case 0:
		case 1:
			return found[0], nil
		default:
			return api.MachineStatus{}, api.Advise(fmt.Errorf("%w: %d machines are called %q", api.ErrConflict, len(found), name),
				"give the ID of one, such as %s for %s or %s for %s", found[0].GroupID, found[0].Group, found[1].GroupID, found[1].Group)
		}
	}

	return api.MachineStatus{}, api.Advise(fmt.Errorf("%w: machine %q", api.ErrNotFound, name), "%s", api.Step("to list the machines", "weir machine list"))
}

// matching returns the machines that have a name, or else whose group or VM has it. It modifies
// items.
func (s *Service) matching(items []api.MachineStatus, name string) []api.MachineStatus {
	for _, matches := range []func(api.MachineStatus) bool{
		func(m api.MachineStatus) bool { return m.Name == name },
		func(m api.MachineStatus) bool {
			return m.GroupID == name || m.Group == name || m.Group == s.proc.CertName+"/"+name
		},
		func(m api.MachineStatus) bool {
			return m.GroupID == describe.UUID(describe.FindServed(s.cluster.KnownGroups(), name).GetGroup())
		},
	} {
		if i := slices.IndexFunc(items, matches); i >= 0 {
			return items[i : i+1]
		}
	}
	return slices.DeleteFunc(items, func(m api.MachineStatus) bool { return name == "" || m.VMName != name })
}

// currentMachines selects the current group of each machine.
func currentMachines(all []judge.Facts) []judge.Facts {
	byName := map[string]judge.Facts{}
	for _, f := range all {
		g, m := f.Cluster, f.Cluster.GetMachine()
		isMachine := m.GetKind() != "" || (m != nil && describe.FailedOver(g)) || describe.Served(g) || len(describe.OtherCopies(m)) > 0
		visible := len(g.GetVolumes()) > 0 || g.GetHeadTime() == 0 && g.GetKept() != nil && describe.HasProtector(g)
		if describe.Retired(g) && g.GetKept() != nil { // a new machine may have its name
			byName[f.Group.ID] = f
		} else if other := byName[m.GetName()].Cluster; isMachine && visible && (other == nil || describe.Supersedes(g, other)) {
			byName[m.GetName()] = f
		}
	}

	return slices.Collect(maps.Values(byName))
}

// withOwnFacts replaces the cluster's facts by this gateway's for the machines that it holds, and
// adds those that have no record yet.
func (s *Service) withOwnFacts(all []judge.Facts) []judge.Facts {
	self := s.proc.CertName
	for _, entry := range s.groups.All() {
		own := entry.Facts()
		switch i := slices.IndexFunc(all, func(f judge.Facts) bool { return f.Group.ID == own.Group.ID }); {
		case i >= 0 && all[i].Cluster.GetGatewayName() == self:
			own.Cluster = all[i].Cluster
			all[i] = own
		case i < 0 && own.Group.Protection != nil:
			m := &rpc.MachineRecord{Name: own.Group.Machine}
			observation{
				holds:      true,
				protection: own.Group.Protection,
				place:      &rpc.MachineHome{Gateway: self},
			}.update(m, own.Now)
			own.Cluster = &rpc.GroupStatus{Name: entry.Name, GatewayName: self, Machine: m}
			all = append(all, own)
		}
	}

	return all
}

// hosts lists this gateway, or at a node the gateways that have not been revoked.
func (s *Service) hosts(seen *rpc.StatusReply) []api.MachineHost {
	if s.proc.HasGateway() {
		return []api.MachineHost{{
			Gateway:     s.proc.CertName,
			Hostname:    hostname(),
			Page:        s.proc.Addresses().Page,
			Unprotected: s.Unprotected(),
		}}
	}

	out, revoked := []api.MachineHost{}, map[string]bool{}
	for _, g := range seen.GetGroups() {
		if g.GetContact().GetState() == api.GatewayRevoked {
			revoked[g.GetGatewayName()] = true
		}
	}

	for _, h := range seen.GetHosts() {
		if h.GetRole() != rights.Gateway || revoked[h.GetName()] {
			continue
		}

		host := api.MachineHost{Gateway: h.GetName(), Hostname: h.GetHostname(), Site: h.GetSite()}
		host.Standby = host.Site != "" && slices.ContainsFunc(seen.GetHosts(), func(node *rpc.HostRecord) bool {
			return node.GetRole() == rights.Node && node.GetName() == s.proc.CertName && node.GetSite() == host.Site
		})

		if page := h.GetPage(); strings.HasPrefix(page, "https://") || strings.HasPrefix(page, "http://") {
			host.Page = page
		}

		for _, vm := range h.GetUnprotected() {
			host.Unprotected = append(host.Unprotected, api.UnprotectedVM{
				Name:   vm.GetName(),
				Reason: vm.GetReason(),
				Failed: vm.GetFailed(),
			})
		}

		out = append(out, host)
	}

	return out
}
