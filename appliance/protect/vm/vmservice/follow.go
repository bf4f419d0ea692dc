package vmservice

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/gateway/gate"
	"github.com/weirstor/weir/appliance/internal/cluster"
	"github.com/weirstor/weir/appliance/internal/describe"
	"github.com/weirstor/weir/appliance/machine/virt"
	"github.com/weirstor/weir/appliance/protect/vm"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/replicate/rpc"
	"github.com/weirstor/weir/target/backoff"
	"github.com/weirstor/weir/target/shell"
)

const (
	followInterval = 2 * time.Second
	hostTimeout    = 10 * time.Second // for listing the VMs of a daemon
)

// problem says why a VM that belongs to a machine of the cluster is not protected.
type problem = api.UnprotectedVM

// withProblems replaces the general reasons in list.
func withProblems(list []api.UnprotectedVM, problems map[string]problem) []api.UnprotectedVM {
	for _, uuid := range slices.Sorted(maps.Keys(problems)) {
		p := problems[uuid]
		list = append(slices.DeleteFunc(list, func(u api.UnprotectedVM) bool { return u.Name == p.Name && u.Libvirt == p.Libvirt }), p)
	}
	return list
}

// pass is one comparison of the cluster's machines with the VMs on this host. Its methods need the
// service's mutex.
type pass struct {
	*Service
	self    string
	daemons map[string]map[string]vm.Presence // by URI and UUID; without the daemons that do not answer
	guarded map[string]vm.RunState            // by machine
	found   map[string]problem

	siteGuarded map[string]bool // by UUID
}

// localVM is a VM on this host.
type localVM struct {
	vm.Presence
	uri string
}

// sighting is this gateway's report about a machine. The zero value removes it.
type sighting struct {
	state string
	note  []byte
}

// follow runs passes until ctx is done.
func (s *Service) follow(ctx context.Context) {
	asking, cancel := context.WithTimeout(ctx, guardCallTimeout)
	_, _ = s.groups.Cluster.Refresh(asking) // a stored guard may be outdated, so it acts alone only if the cluster does not answer
	cancel()

	for wait := adoptionPoll; backoff.Sleep(ctx, wait) == nil; {
		var changes map[ident.GroupID]sighting
		if s.locked(func() error { changes = s.compare(ctx); return nil }) != nil {
			continue
		}

		wait = followInterval

		publishing, cancel := context.WithTimeout(ctx, cluster.CallTimeout)
		for id, seen := range changes {
			_, err := s.groups.Cluster.ChangeMachine(publishing, id, func(m *rpc.MachineRecord) error {
				m.SetSighting(s.proc.CertName, seen.state, seen.note)
				return nil
			})
			if err != nil && publishing.Err() == nil {
				s.proc.Log.Warn("cannot report where a machine runs; retrying", "group", id, "err", err)
			}
		}

		cancel()
	}
}

// compare runs a pass, and returns the sightings that have changed. The caller holds mu.
func (s *Service) compare(ctx context.Context) map[ident.GroupID]sighting {
	p := &pass{
		Service:     s,
		self:        s.proc.CertName,
		guarded:     s.keepGuards(ctx),
		found:       map[string]problem{},
		siteGuarded: map[string]bool{},
	}

	if st, _, _ := s.groups.Cluster.Latest(); st == nil {
		p.keepSiteGuards(ctx, nil)
		return nil
	}

	for machine, a := range s.adoptions {
		if err := s.advance(ctx, machine); err != nil || s.adoptions[machine] != nil {
			reason := cmp.Or(err, errors.New(s.adoptionText(machine))).Error()
			p.found[a.UUID] = problem{Name: a.VM.Name, Libvirt: a.VM.Libvirt, Reason: reason, Failed: err != nil}
		}
	}

	first, machines := s.problems == nil, s.knownMachines()
	s.applyDefaults()
	p.listVMs(ctx, machines)
	p.keepSiteGuards(ctx, machines)

	changes := map[ident.GroupID]sighting{}
	for _, g := range machines {
		if was, now := p.unchanged(g), p.visit(ctx, g); now.state != was.state || now.state != "" && !bytes.Equal(now.note, was.note) {
			changes[groupID(g)] = now
		}
	}

	if first || !maps.Equal(p.found, s.problems) {
		s.scheduleScan()
	}

	s.problems = p.found
	return changes
}

// listVMs asks the daemons that an admin has named at this gateway. It also asks the system's
// daemon if a machine uses that of its host.
func (p *pass) listVMs(ctx context.Context, machines []*rpc.GroupStatus) {
	uris := slices.Collect(maps.Keys(p.host.Daemons))
	for machine, r := range p.protectors {
		if p.active(machine) != nil {
			uris = append(uris, r.Libvirt)
		}
	}

	for _, a := range p.adoptions {
		uris = append(uris, a.VM.Libvirt)
	}

	for _, g := range machines {
		if m := g.GetMachine(); m.GetHome().GetLibvirt() == virt.SystemURI || m.GetLive().GetLibvirt() == virt.SystemURI {
			uris = append(uris, virt.SystemURI)
		}
	}

	slices.Sort(uris)
	p.daemons = map[string]map[string]vm.Presence{}

	for _, uri := range slices.Compact(uris) {
		if uri == "" || len(machines) == 0 {
			continue
		}
		asking, cancel := context.WithTimeout(ctx, hostTimeout)
		if list, err := vm.Presences(asking, uri); err == nil { // the scan reports an error
			p.daemons[uri] = list
		}
		cancel()
	}
}

// find returns the VM with a UUID. If the daemon that is expected to have it does not answer, the
// state is vm.InTransit, in which nothing is decided.
func (p *pass) find(uuid, expected string) (found localVM) {
	if expected != "" && p.daemons[expected] == nil {
		found = localVM{vm.Presence{State: vm.InTransit}, expected}
	}
	for _, uri := range slices.Sorted(maps.Keys(p.daemons)) {
		if d := p.daemons[uri][uuid]; d.State > found.State && !drillName.MatchString(d.Name) {
			found = localVM{d, uri}
		}
	}
	return found
}

func (p *pass) unchanged(g *rpc.GroupStatus) sighting {
	own := g.GetMachine().SightingBy(p.self)
	return sighting{own.GetState(), own.GetNote()}
}

// visit acts on one machine, and returns this gateway's sighting of it.
func (p *pass) visit(ctx context.Context, g *rpc.GroupStatus) sighting {
	m := g.GetMachine()
	switch entry := p.entryOf(g); {
	case m.GetKind() != api.SourceVM && m.GetKind() != api.SourceServer, describe.Retired(g):
		return sighting{}
	case p.held(g) != nil:
		p.clearObsoleteMark(ctx, g)
		return p.visitHeld(ctx, g)
	case entry != nil && entry.Current().Err == nil && (entry.Current().Group == nil || entry.Current().Group.Diverged.Get() == nil):
		return p.unchanged(g) // either the cached status or the group has yet to learn of a takeover
	case p.adoptions[p.localName(g)] != nil:
		return p.visitAdopted(g)
	case m.GetKind() == api.SourceServer:
		return p.visitServer(ctx, g)
	}

	here := p.find(m.GetIdentity(), noteOf(m.SightingBy(p.self)).Libvirt)
	if other := p.machineOf(vm.Config{UUID: m.GetIdentity()}); other != "" && (other != p.localName(g) || p.entryOf(g) == nil) {
		return sighting{} // an admin has made the VM a machine of its own
	}
	if seen, handled := p.visitGuarded(g, here); handled {
		return seen
	}

	switch {
	case m.GetLive() != nil:
		return p.visitAway(ctx, g, here)
	case g.GetGatewayName() != p.self:
		return p.visitForeign(ctx, g, here)
	case len(g.GetVolumes()) == 0:
		return sighting{}
	case inUse(g):
		p.report(here, "this gateway has no current copy of its machine "+p.localName(g)+adoptAdvice(here))
	}

	return p.unchanged(g)
}

// visitAdopted handles a machine whose group is being restored.
func (p *pass) visitAdopted(g *rpc.GroupStatus) sighting {
	a := p.adoptions[p.localName(g)]
	if a.Group != groupID(g) || g.GetGatewayName() != p.self {
		return p.unchanged(g)
	}
	return sighting{rpc.SightingProtected, note{Libvirt: a.VM.Libvirt, Settings: &a.Settings}.encode()}
}

// visitHeld handles a machine whose group this gateway holds.
func (p *pass) visitHeld(ctx context.Context, g *rpc.GroupStatus) sighting {
	machine, m := p.localName(g), g.GetMachine()
	n, here := note{Settings: p.localSettings(machine)}, localVM{Presence: vm.Presence{State: vm.InTransit}}
	status, err := p.protections.Protection(machine)
	switch a, r := p.adoptions[machine], p.active(machine); {
	case a != nil:
		n = note{Libvirt: a.VM.Libvirt, Settings: new(a.Settings)}
		if n.Libvirt != "" {
			here = p.find(a.UUID, n.Libvirt)
		}
	case err != nil:
		return p.visitRestored(ctx, g)
	case status.Ended():
		return sighting{}
	case n.Settings == nil:
		return p.unchanged(g)
	case r == nil && status.Kind == api.SourceVM:
		if lost := p.find(m.GetIdentity(), ""); lost.State.Active() && status.State == api.ProtectionWaiting && m.SightingBy(p.self) != nil {
			p.adopt(ctx, g, lost)
		}
		return p.unchanged(g)
	case r != nil && r.Libvirt != "":
		n.Libvirt, here = r.Libvirt, p.find(r.UUID, r.Libvirt)
		if here.Name != "" {
			p.refreshHome(ctx, machine, r.Config, here.Presence)
		}
	}

	if here.State == vm.InTransit && n.Libvirt != "" && m.SightingBy(p.self).GetState() == rpc.SightingLeft && m.GetLive() == nil {
		return p.unchanged(g) // a host that was emptied is often shut down next
	}

	open := p.held(g)
	stalled := open != nil && open.Path.Stalled() // its rounds need content that a VM that has left cannot supply
	state, clones := holderSighting(m, p.self, here.State, p.hasUnsent(machine) && !stalled)
	if p.serverCopyHasLeft(ctx, g, here.State) {
		state = rpc.SightingLeft
	}

	n.Clones = clones
	if state != rpc.SightingLeft { // they would make the record large
		n.Settings.Group.Expiries = nil
	}
	return sighting{state, n.encode()}
}

// visitRestored handles a machine whose group has become an ordinary one. If a lost gateway has
// restored it, it waits for rounds again.
func (p *pass) visitRestored(ctx context.Context, g *rpc.GroupStatus) sighting {
	machine, m, open := p.localName(g), g.GetMachine(), p.held(g)
	was := noteOf(m.SightingBy(p.self)).Settings
	if open == nil || m.GetLive() != nil {
		return p.unchanged(g)
	}
	if was == nil || p.protections.EndedBeforeRestore(open.Home) {
		return sighting{}
	}
	if err := p.expectRounds(ctx, machine, m, was); err != nil {
		p.report(p.find(m.GetIdentity(), ""), "its restored group accepts no rounds: "+err.Error())
	}
	return p.unchanged(g)
}

// visitAway handles a machine that was failed over or cut over.
func (p *pass) visitAway(ctx context.Context, g *rpc.GroupStatus, here localVM) sighting {
	m, seen := g.GetMachine(), p.unchanged(g)
	guard := p.guards[p.localName(g)]
	state, guarded := p.guarded[p.localName(g)]
	if guarded && guard.Group == groupID(g) && !guard.Replaced {
		here.State = state
	} else if live, err := p.adoptLiveCopy(ctx, g, here); err != nil {
		return seen
	} else if live {
		here.State = vm.Off
	}

	switch {
	case here.State == vm.InTransit:
	case here.State == vm.Running, here.State == vm.Paused && describe.AwayAfterFailover(m): // a cutover leaves its source paused
		seen.state = visitorSighting(nil, here.State)
		p.report(here, api.Step("its machine "+m.GetName()+" runs at the standby site; power this VM off with",
			"virsh --connect "+shell.Word(here.uri)+" destroy "+shell.Word(here.Name)))
	case m.GetHome().GetGateway() == p.self && seen.state != "":
		seen.state = rpc.SightingOff // the note keeps the settings
	default:
		return sighting{}
	}

	return seen
}

// adoptLiveCopy reports whether a VM is the copy that a failover or a cutover has made, and adopts
// it if that is due. After a second failover, this gateway takes the group from itself.
func (p *pass) adoptLiveCopy(ctx context.Context, g *rpc.GroupStatus, here localVM) (live bool, _ error) {
	m := g.GetMachine()
	leftOff := here.State == vm.Off && here.Name == m.GetLive().GetDomain() // by a plan
	if !here.State.Active() && !leftOff {
		return false, nil
	}

	d, err := vm.Look(ctx, vm.Config{Libvirt: here.uri, UUID: here.UUID})
	if err != nil || !isLiveCopy(m, p.self, d.Disks) {
		return false, err
	}

	onClone := slices.ContainsFunc(d.Disks, func(l vm.Location) bool { return strings.HasSuffix(l.Source, "@"+m.GetLive().GetClone()) })
	readable := here.State.Active() || !onClone
	if readable && describe.HasLeft(g) && m.GetHome().GetGateway() != p.self {
		p.adopt(ctx, g, here)
	}
	return true, nil
}

// visitForeign handles a machine that is at its home site, and whose group another gateway holds.
func (p *pass) visitForeign(ctx context.Context, g *rpc.GroupStatus, here localVM) sighting {
	machine, m, holder := p.localName(g), g.GetMachine(), g.GetGatewayName()
	own := m.SightingBy(p.self)
	if here.State == vm.InTransit {
		return p.unchanged(g)
	}

	if entry := p.entryOf(g); entry != nil && p.protectors[machine] != nil && !here.State.Active() {
		left := own.GetState() == rpc.SightingLeft
		if !left && m.GetHome().GetGateway() != holder { // a failback is about to start the VM
			return p.unchanged(g)
		}

		if open := entry.Current().Group; open != nil {
			if _, returning := open.Gate.InProgress(gate.MachineFailback); returning { // only the failback knows that nothing needs to be kept
				return p.unchanged(g)
			}
		}

		if err := p.drop(ctx, machine, !left && p.hasUnsent(machine)); err != nil {
			p.proc.Log.Warn("cannot delete the copy of a machine that has moved; retrying", "machine", machine, "err", err)
			return p.unchanged(g)
		}

		p.proc.Event("info", "machine.handed_over", "machine "+machine+" has moved to gateway "+holder+", which continues its recovery points")
		return sighting{}
	}

	state := visitorSighting(own, here.State)
	if state == "" || !inUse(g) || groupID(groupOfVM(p.known, m.GetIdentity())) != groupID(g) {
		return sighting{}
	}

	if why := obstacle(m, holder, p.self, here.Presence); why == "" {
		p.adopt(ctx, g, here)
	} else {
		p.report(here, "it has the UUID of machine "+m.GetName()+", but "+why+adoptAdvice(here))
	}

	n := note{
		Libvirt:  here.uri,
		Since:    cmp.Or(noteOf(own).Since, p.proc.Clock.Now().UnixNano()),
		Settings: noteOf(own).Settings,
	}

	return sighting{state, n.encode()}
}

func (p *pass) adopt(ctx context.Context, g *rpc.GroupStatus, here localVM) {
	machine := p.localName(g)
	if time.Since(p.failures[machine].at) > adoptionRetry {
		if err := p.beginAdoption(ctx, g, Adoption{Group: groupID(g), VM: api.VMProtect{Name: here.Name, Libvirt: here.uri}}); err != nil {
			p.report(here, err.Error())
			return
		}
	}
	if err := cmp.Or(p.advance(ctx, machine), p.failures[machine].err); err != nil {
		p.report(here, err.Error())
	}
}

func (p *pass) report(here localVM, reason string) {
	if here.Name != "" {
		p.found[here.UUID] = problem{Name: here.Name, Libvirt: here.uri, Reason: reason, Failed: true}
	}
}

func adoptAdvice(here localVM) string {
	command := "weir protect vm " + shell.Word(here.Name) + " --adopt"
	if here.uri != virt.SystemURI {
		command += " --libvirt " + shell.Word(here.uri)
	}
	return api.Step("; if this VM has the machine's current disks, run", command)
}
