package vmservice

import (
	"bytes"
	"context"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/gateway/group"
	"github.com/weirstor/weir/appliance/internal/describe"
	"github.com/weirstor/weir/appliance/protect/vm"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/replicate/rpc"
)

func groupID(g *rpc.GroupStatus) ident.GroupID {
	id, _ := rpc.ToGroup(g.GetGroup()) // the zero ID matches no group
	return id
}

// knownMachines returns the groups of the machines that this gateway may see, or nil if the cluster
// has not answered since the start. The caller holds mu.
func (s *Service) knownMachines() []*rpc.GroupStatus {
	if st, _, _ := s.groups.Cluster.Latest(); st != nil {
		s.known = []*rpc.GroupStatus{}
		for _, g := range st.GetGroups() {
			if g.GetMachine() != nil {
				s.known = append(s.known, g)
			}
		}
	}
	return s.known
}

// inUse reports whether a machine is protected or has moved to the standby site.
func inUse(g *rpc.GroupStatus) bool {
	m := g.GetMachine()
	return m.GetLive() != nil || m.GetProtector() != "" || m.SightingBy(g.GetGatewayName()) != nil
}

// groupOfVM returns the current group of the VM with a UUID, or nil.
func groupOfVM(groups []*rpc.GroupStatus, uuid string) (found *rpc.GroupStatus) {
	for _, g := range groups {
		if m := g.GetMachine(); uuid != "" && m.GetIdentity() == uuid && m.GetKind() == api.SourceVM && (found == nil || describe.Supersedes(g, found)) {
			found = g
		}
	}
	return found
}

// claimed is like groupOfVM, but ignores a machine whose protection was stopped or whose volumes
// were deleted. The caller holds mu.
func (s *Service) claimed(uuid string) *rpc.GroupStatus {
	g := groupOfVM(s.knownMachines(), uuid)
	if deleted := g.GetGatewayName() == s.proc.CertName && len(g.GetVolumes()) == 0; inUse(g) && !deleted && !describe.Retired(g) {
		return g
	}
	return nil
}

// entryOf returns this gateway's copy of a group, or nil.
func (s *Service) entryOf(g *rpc.GroupStatus) *group.Entry {
	id := groupID(g)
	for _, entry := range s.groups.All() {
		if entry.Current().ID == id && api.UnqualifiedName(entry.Name) == api.UnqualifiedName(g.GetName()) {
			return entry
		}
	}
	return nil
}

// held returns this gateway's copy of a group if that is open and both sides agree that it is the
// current one, or else nil.
func (s *Service) held(g *rpc.GroupStatus) *group.Group {
	entry := s.entryOf(g)
	if entry == nil || !bytes.Equal(g.GetGateway(), entry.Home.Shared.GatewayID[:]) {
		return nil
	}
	if open := entry.Current().Group; open != nil && open.Diverged.Get() == nil {
		return open
	}
	return nil
}

// protects reports whether this gateway holds a group and expects rounds for it. The caller holds
// mu.
func (s *Service) protects(g *rpc.GroupStatus) bool {
	p, err := s.protections.Protection(s.localName(g))
	return err == nil && !p.Ended() && s.held(g) != nil
}

// cachedHome is the description of a protected VM, with the time and the state in which it was
// read.
type cachedHome struct {
	home *rpc.MachineHome
	seen vm.Presence
	at   time.Time
}

const homeAgeMax = time.Minute

// Home returns where a protected VM is defined and stored, or nil if that is not known. It does not
// block.
func (s *Service) Home(machine string) *rpc.MachineHome {
	if c, ok := s.homes.Load(machine); ok {
		return proto.CloneOf(c.(cachedHome).home)
	}
	return nil
}

func (s *Service) refreshHome(ctx context.Context, machine string, c vm.Config, here vm.Presence) {
	if old, ok := s.homes.Load(machine); ok && old.(cachedHome).seen == here && time.Since(old.(cachedHome).at) < homeAgeMax {
		return
	}

	d, err := vm.Look(ctx, c)
	if err != nil || d.State == vm.Missing {
		return // the rounds report it
	}

	home := &rpc.MachineHome{Gateway: s.proc.CertName, Libvirt: c.Libvirt, Domain: here.Name, Autostart: d.Autostart}
	if api.UnqualifiedName(machine) != machine { // GATEWAY/GROUP must not stand for its namesake while both are away
		home.Group = machine
	}

	if d.State.Active() {
		home.Power = api.PowerRunning
	} else if d.State == vm.Off { // one that migrates keeps its recorded state
		home.Power = api.PowerOff
	}

	for _, disk := range d.Disks {
		home.Disks = append(home.Disks, &rpc.MachineDisk{
			Volume: api.MachineVolume(machine, c.Names.InPoints(disk.Disk)),
			Kind:   disk.Format,
			Path:   disk.Source,
		})
	}

	here.State = d.State // the VM may have stopped since it was listed, and may run again before the next pass
	s.homes.Store(machine, cachedHome{home, here, time.Now()})
}
