package describe

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/replicate/rpc"
	"github.com/weirstor/weir/target/shell"
)

// FindMachine returns the group of the machine with the given name, or nil. If a gateway has
// replaced the machine's group, it returns the one that has a protector, and otherwise the one with
// the newer point. The name of a VM counts only if no current machine has it, because a gateway can
// give its VMs any name.
func FindMachine(groups []*rpc.GroupStatus, name string) (found *rpc.GroupStatus) {
	for _, g := range groups {
		if name != "" && g.GetMachine().GetName() == name && (found == nil || Supersedes(g, found)) {
			found = g
		}
	}

	if found != nil && !Retired(found) {
		return found
	}
	if g := findVM(groups, name); g != nil && (found == nil || !Retired(g)) {
		return g
	}
	return found
}

// findVM returns the group of the only machine whose VM has a name, or nil. It prefers machines
// that are not retired.
func findVM(groups []*rpc.GroupStatus, name string) (found *rpc.GroupStatus) {
	groups = slices.DeleteFunc(slices.Clone(groups), func(g *rpc.GroupStatus) bool { return name == "" || VMName(g.GetMachine()) != name })
	for _, g := range groups {
		if found == nil || Supersedes(g, found) {
			found = g
		}
	}

	for _, g := range groups {
		if Retired(g) == Retired(found) && g.GetMachine().GetName() != found.GetMachine().GetName() {
			return nil
		}
	}

	return found
}

// VMName returns the name of a machine's VM at its home, or "" if that is the machine's name or is
// not known. It also ignores a name that could be mistaken for the UUID or the full name of another
// group.
func VMName(m *rpc.MachineRecord) string {
	name := m.GetHome().GetDomain()
	if _, err := ident.ParseUUID(name); err != nil && name != m.GetName() && !strings.Contains(name, "/") {
		return name
	}
	return ""
}

// VMNameOfGroup is like VMName, but compares with the name of the group, under which its gateway
// protects the machine.
func VMNameOfGroup(g *rpc.GroupStatus) string {
	return VMName(&rpc.MachineRecord{Name: g.GetName(), Home: g.GetMachine().GetHome()})
}

// Supersedes reports whether a is the more current of two groups of one machine.
func Supersedes(a, b *rpc.GroupStatus) bool {
	if Retired(a) != Retired(b) {
		return Retired(b)
	}
	if away := a.GetMachine().GetLive() != nil; away != (b.GetMachine().GetLive() != nil) {
		return away
	}
	if copied := HasProtector(a); copied != HasProtector(b) {
		return copied
	}
	return a.GetHeadTime() > b.GetHeadTime()
}

// HasProtector reports whether the group's gateway expects rounds of its machine.
func HasProtector(g *rpc.GroupStatus) bool {
	return g.GetMachine().GetProtector() != "" && !g.GetContact().GetPolicy().GetRetired()
}

// Away reports whether the machine of a group is at the standby site, after a failover or a
// cutover.
func Away(g *rpc.GroupStatus) bool {
	return g.GetMachine().GetLive() != nil || HasLeft(g)
}

// AwayAfterFailover reports whether a machine's record places it at the standby site because of a
// failover, and not a cutover.
func AwayAfterFailover(m *rpc.MachineRecord) bool {
	return m.GetLive() != nil && !m.GetLive().GetCutover()
}

// HasLeft reports whether a group was cut over or failed over, and no gateway has taken it since.
func HasLeft(g *rpc.GroupStatus) bool {
	return FailedOver(g) || g.GetContact().GetState() == api.GatewayMoved
}

// Adopted reports whether a gateway has taken the group of a machine that still lives on the disks
// of its failover, or serves the volumes of a group after its failover.
func Adopted(g *rpc.GroupStatus) bool {
	m := g.GetMachine()
	return !FailedOver(g) && (m.GetKind() != "" || Served(g)) && AwayAfterFailover(m)
}

// FailoverTerm returns the term at which the group was fenced by the failover that is still in
// force, or 0. Unlike the group's own term, it outlasts a recovery of the cluster and the
// protection of the machine at the standby site.
func FailoverTerm(g *rpc.GroupStatus) uint64 {
	switch live := g.GetMachine().GetLive(); {
	case live != nil && (FailedOver(g) || Adopted(g)):
		return live.GetTerm()
	case FailedOver(g):
		return g.GetTerm()
	}
	return 0
}

// Place converts the place of a machine at the standby site.
func Place(p *rpc.MachinePlace) api.MachinePlace {
	at := p.GetPoint()
	out := api.MachinePlace{
		Node:     p.GetNode(),
		Host:     p.GetHypervisor(),
		Domain:   p.GetDomain(),
		Libvirt:  p.GetLibvirt(),
		Clone:    p.GetClone(),
		Disks:    placeDisks(p.GetDisks()),
		Since:    Time(p.GetSince()),
		Planned:  p.GetCutover(),
		ServedBy: p.GetGateway(),
		Point: api.Point{
			Timeline: at.GetTimeline(),
			End:      at.GetEnd(),
			Digest:   at.GetDigest(),
			Time:     Time(at.GetTime()),
		},
	}

	if p.GetRunning() {
		out.Power = rpc.SightingRunning
	}
	return out
}

// Home converts the home of a machine.
func Home(h *rpc.MachineHome) api.MachinePlace {
	return api.MachinePlace{
		Gateway: h.GetGateway(),
		Host:    h.GetHost(),
		Domain:  h.GetDomain(),
		Libvirt: h.GetLibvirt(),
		Disks:   placeDisks(h.GetDisks()),
	}
}

// LivePlace returns the one place where a machine may run.
func LivePlace(m *rpc.MachineRecord) api.MachinePlace {
	if m.GetLive() != nil {
		return Place(m.GetLive())
	}
	return Home(m.GetHome())
}

func placeDisks(disks []*rpc.MachineDisk) (out []api.MachinePlaceDisk) {
	for _, d := range disks {
		out = append(out, api.MachinePlaceDisk{Volume: d.GetVolume(), Kind: d.GetKind(), Path: d.GetPath()})
	}
	return out
}

// Time converts Unix nanoseconds, of which 0 means no time.
func Time(nanoseconds int64) time.Time {
	if nanoseconds == 0 {
		return time.Time{}
	}
	return time.Unix(0, nanoseconds)
}

// OtherCopies returns the places other than its live place where a machine is running or paused.
func OtherCopies(m *rpc.MachineRecord) (out []api.MachinePlace) {
	for _, seen := range m.GetSightings() {
		if seen.GetState() != rpc.SightingRunning && seen.GetState() != rpc.SightingPaused {
			continue
		}
		place := api.MachinePlace{Gateway: seen.GetGateway()}
		if place.Gateway == m.GetHome().GetGateway() {
			place = Home(m.GetHome())
		}
		place.Power, place.Since = seen.GetState(), Time(seen.GetSince())
		out = append(out, place)
	}

	for _, p := range m.GetFormer() {
		if p.GetRunning() {
			out = append(out, Place(p))
		}
	}

	return out
}

// TwoCopies describes the first of OtherCopies, or returns "" if there is none.
func TwoCopies(m *rpc.MachineRecord) string {
	others := OtherCopies(m)
	if len(others) == 0 {
		return ""
	}
	return fmt.Sprintf("machine %s belongs at %s, but another copy is %s at %s", m.GetName(), LivePlace(m).Text(), others[0].Power, others[0].Text())
}

// TwoCopiesAction returns the advice for TwoCopies.
func TwoCopiesAction(m *rpc.MachineRecord) string {
	return api.Step("shut down the other copy, whose writes are not protected; to see both places", "weir machine show "+shell.Word(m.GetName()))
}

// NameMachine adds the name and the interval of a machine to the status of its group.
func NameMachine(out *api.Group, m *rpc.MachineRecord) {
	out.VMName, out.FreeAt = VMName(m), FreeAt(m.GetRetirement())
	if out.Machine = m.GetName(); m.GetKind() != "" {
		out.RoundSeconds = float64(m.GetEveryMs()) / 1000
	}
}
