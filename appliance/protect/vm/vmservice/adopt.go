package vmservice

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/gateway/gate"
	"github.com/weirstor/weir/appliance/gateway/group"
	"github.com/weirstor/weir/appliance/internal/apierr"
	"github.com/weirstor/weir/appliance/internal/describe"
	"github.com/weirstor/weir/appliance/protect/vm"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/replicate/rpc"
	"github.com/weirstor/weir/target/backoff"
	"github.com/weirstor/weir/target/shell"
)

// Adoption asks the gateway to continue a machine of the cluster with a VM on its own host.
type Adoption struct {
	Group ident.GroupID `json:"group"`
	// VM names the VM. The settings that it leaves out stay as they were.
	VM api.VMProtect `json:"vm"`
	// Discard deletes this gateway's outdated copy of the machine even if the cluster lacks some of
	// its rounds.
	Discard bool `json:"discard,omitempty"`
	// ForRestore is set by TakeOver.
	ForRestore bool `json:"for_restore,omitempty"`
}

// adoption is the stored form of an Adoption that is in progress.
type adoption struct {
	Adoption
	UUID     string     `json:"uuid,omitempty"`
	Running  bool       `json:"running,omitempty"` // the VM was running, so it may have migrated since
	Holder   ident.UUID `json:"holder"`            // the group is taken only from this gateway
	Replace  bool       `json:"replace,omitempty"` // the outdated copy has yet to be deleted
	Settings settings   `json:"settings"`
}

// failure is the end of an adoption that cannot succeed.
type failure struct {
	err error
	at  time.Time
}

const (
	adoptionPoll  = 100 * time.Millisecond
	adoptionRetry = time.Minute // after a failure of an adoption that nobody has asked for
)

// Adopt takes over the group of a machine with its recovery points and standby disks, and returns
// once the protector runs. The first round then compares the disks. An adoption that has begun
// continues after ctx has ended and after a restart, and the call can be repeated. report may be
// nil.
func (s *Service) Adopt(ctx context.Context, a Adoption, report func(api.Progress)) (api.Protection, error) {
	machine, err := s.requestAdoption(ctx, a)
	if err != nil {
		return api.Protection{}, err
	}

	for {
		var pending bool
		err := s.locked(func() error {
			err := s.advance(ctx, machine)
			pending = s.adoptions[machine] != nil
			return cmp.Or(err, s.failures[machine].err)
		})
		if err != nil {
			return api.Protection{}, err
		}
		if !pending {
			return s.protections.Protection(machine)
		}

		if entry := s.groups.Named(machine); entry != nil && report != nil {
			if shown, _ := entry.Describe(); shown.DecidingProgress != nil {
				report(*shown.DecidingProgress)
			}
		}

		if backoff.Sleep(ctx, adoptionPoll) != nil {
			return api.Protection{}, apierr.Timeout(ctx, "the adoption of machine "+machine+" continues in the background")
		}
	}
}

// adoptionText says that a machine is being adopted, and why its group does not arrive if that is
// known.
func (s *Service) adoptionText(machine string) string {
	const text = "the machine is being adopted"
	if obstacle := s.adoptionObstacle(machine); obstacle != "" {
		return text + ", which is held up: " + obstacle
	}
	return text
}

// adoptionObstacle returns why the group of a machine does not arrive and what to do, or "".
func (s *Service) adoptionObstacle(machine string) string {
	entry := s.groups.Named(machine)
	if entry == nil {
		return ""
	}
	return entry.Current().Obstacle()
}

// locked runs f with mu held, unless the gateway is starting or stopping.
func (s *Service) locked(f func() error) error {
	if err := s.groups.Up(); err != nil {
		return err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.protectors == nil {
		return apierr.ErrStopping
	}
	return f()
}

func (s *Service) requestAdoption(ctx context.Context, a Adoption) (machine string, err error) {
	err = s.locked(func() error {
		if _, err := s.groups.Cluster.Refresh(ctx); err != nil {
			return err
		}
		g, _, _ := s.groups.Cluster.LatestOf(a.Group)
		machine = s.nameFor(g, a)
		return s.beginAdoption(ctx, g, a)
	})
	return machine, err
}

// nameFor returns the name of the machine after an adoption. A restore has recorded the cluster's
// name. The caller holds mu.
func (s *Service) nameFor(g *rpc.GroupStatus, in Adoption) string {
	if in.ForRestore {
		return g.GetName()
	}
	return s.localName(g)
}

// beginAdoption checks an adoption and stores it. It does nothing if the adoption is in progress or
// complete. The caller holds mu.
func (s *Service) beginAdoption(ctx context.Context, g *rpc.GroupStatus, in Adoption) error {
	machine := s.nameFor(g, in)
	if err := s.checkAdoptableAs(g, machine); err != nil {
		return err
	}

	c, err := s.adoptedVM(ctx, g, in)
	if err != nil {
		return err
	}

	delete(s.failures, machine)

	switch a, other := s.adoptions[machine], s.machineOf(c); {
	case a != nil && a.Group == in.Group && a.UUID == c.UUID:
		if !in.ForRestore || a.ForRestore {
			return nil
		}
		a.ForRestore = true // the adoption may be waiting for a VM that is lost
		return store(s, machine, adoptionName, *a)
	case other == machine && s.protects(g):
		if in.ForRestore || !s.protectors[machine].AwaitsRestore {
			return nil
		}
	case a != nil, s.active(machine) != nil && s.protects(g):
		return fmt.Errorf("%w: this gateway protects another VM as machine %s", api.ErrConflict, machine)
	case other != "" && other != machine:
		return fmt.Errorf("%w: VM %s is already protected as machine %s", api.ErrConflict, in.VM.Name, other)
	}

	if s.held(g) == nil {
		if err := s.proc.CheckSpaceForGroup(); err != nil {
			return err
		}
	}

	if open, err := s.groups.Find(machine); err == nil {
		_, end, err := open.Gate.Begin(ctx, gate.Op{Kind: gate.Adoption})
		if err != nil {
			return err
		}
		defer end()
	}

	a := &adoption{Adoption: in, UUID: c.UUID, Replace: s.held(g) == nil, Settings: s.inheritedSettings(g)}
	a.Holder, _ = rpc.ToUUID(g.GetGateway()) // zero if there is none
	a.VM.Libvirt = c.Libvirt
	s.completeRequest(machine, &a.VM, a.Settings)

	if a.Running, err = s.checkVM(ctx, g, a); err != nil {
		return err
	}
	if err := s.rememberDaemon(c.Libvirt, a.VM); err != nil {
		return err
	}
	if err := s.endGuard(ctx, machine, g.GetMachine().GetLive() == nil); err != nil {
		return err
	}

	s.stopProtector(machine)
	if err := store(s, machine, adoptionName, *a); err != nil {
		return err
	}

	s.adoptions[machine] = a
	s.proc.EventsOf(machine)("info", "machine.adopting", fmt.Sprintf("VM %s on this host continues machine %s", in.VM.Name, describe.GroupName(g)))
	return nil
}

// checkAdoptable refuses a group that this gateway cannot have under its name in the cluster.
func (s *Service) checkAdoptable(g *rpc.GroupStatus) error { return s.checkAdoptableAs(g, g.GetName()) }

// checkAdoptableAs refuses a group that this gateway cannot have under a name.
func (s *Service) checkAdoptableAs(g *rpc.GroupStatus, machine string) error {
	if err := describe.CheckNotRetired(g); err != nil {
		return err
	}
	if g.GetHead() == nil || !validName(g.GetName(), "vda") || !bool(s.proc.Config.Replication) {
		return fmt.Errorf("%w: the machine cannot be adopted, because it has no recovery point or replication is off", api.ErrConflict)
	}

	for _, entry := range s.groups.All() {
		r := entry.Record.Get()
		same := entry.Current().ID == groupID(g) || r.From == groupID(g)
		if same && entry.Name != machine {
			return fmt.Errorf("%w: this gateway already has the group of machine %s, as %s", api.ErrConflict, g.GetName(), entry.Name)
		}
		if !same && entry.Name == machine && len(r.Volumes) > 0 {
			return fmt.Errorf("%w: this gateway has another group with the name %s, which must be deleted first", api.ErrConflict, entry.Name)
		}
		if volume := s.attachedNamesake(entry, g); !same && volume != "" {
			return fmt.Errorf("%w: group %s of this gateway also has a volume %s", api.ErrConflict, entry.Name, volume)
		}
	}

	return nil
}

// attachedNamesake returns the name of a volume of g by which hosts can attach a volume of entry,
// or "".
func (s *Service) attachedNamesake(entry *group.Entry, g *rpc.GroupStatus) string {
	open := entry.Current().Group
	if open == nil || open.Protector() != nil || s.adoptions[entry.Name] != nil {
		return ""
	}
	for _, v := range g.GetVolumes() {
		if group.VolumeIn(open.Path, v.GetName()) != nil {
			return v.GetName()
		}
	}
	return ""
}

// adoptedVM returns how to reach the VM of an adoption.
func (s *Service) adoptedVM(ctx context.Context, g *rpc.GroupStatus, in Adoption) (vm.Config, error) {
	if !in.ForRestore {
		c, err := s.findVM(ctx, in.VM)
		return c, cmp.Or(s.checkWhole(g), err)
	}
	c, err := s.configOf(in.VM)
	c.UUID = g.GetMachine().GetIdentity()
	return c, err
}

// findVM validates a request, and returns how to reach its VM.
func (s *Service) findVM(ctx context.Context, in api.VMProtect) (vm.Config, error) {
	c, err := s.configOf(in)
	if err != nil || c.QMP != "" {
		return c, err
	}

	domains, err := vm.Domains(ctx, c.Libvirt)
	if err != nil {
		return c, fmt.Errorf("%w: %w", api.ErrInvalid, err)
	}

	i := slices.IndexFunc(domains, func(d vm.Domain) bool { return d.Name == in.Name })
	if i < 0 {
		return c, fmt.Errorf("%w: libvirt at %s has no VM %q", api.ErrNotFound, c.Libvirt, in.Name)
	}

	c.UUID = domains[i].UUID
	return c, nil
}

// completeRequest fills in the settings that a request leaves out. The caller holds mu.
func (s *Service) completeRequest(machine string, in *api.VMProtect, was settings) {
	local := s.host.Daemons[in.Libvirt]
	for name, p := range s.protectors {
		if name == machine || local.Dir == "" && p.Libvirt == in.Libvirt {
			local = scratch{p.Scratch, p.ScratchLimit}
		}
	}

	*in = keepSettings(*in, api.VMProtect{
		Every:        was.Every,
		CompareEvery: was.CompareEvery,
		Freeze:       was.Freeze && in.QMP == "", // the socket of the agent is not known
		Scratch:      local.Dir,
		ScratchLimit: local.Limit,
		Exclude:      was.Exclude,
	})

	if (in.LocalCopy == "" || in.LocalCopy == api.LocalCopyAuto) && !s.proc.InPair() {
		in.LocalCopy = was.LocalCopy
	}

	in.Reuse = true
}

// checkVM refuses a VM whose rounds would fail, or would not continue the machine.
func (s *Service) checkVM(ctx context.Context, g *rpc.GroupStatus, a *adoption) (running bool, err error) {
	c, err := s.configOf(a.VM)
	if err != nil || a.ForRestore {
		return false, err
	}

	c.UUID = a.UUID
	d, err := vm.Look(ctx, c)
	if err == nil {
		_, err = vm.Check(ctx, c, g.GetMachine().GetLive() == nil) // a plan may be about to start its domain
	}
	if err != nil {
		return false, fmt.Errorf("%w: VM %s cannot be protected: %w", api.ErrInvalid, a.VM.Name, err)
	}

	m := g.GetMachine()
	if m.GetLive() != nil && !isLiveCopy(m, s.proc.CertName, d.Disks) {
		return false, api.Advise(fmt.Errorf("%w: machine %s has moved to the standby site, and VM %s does not use its disks there", api.ErrConflict, m.GetName(), a.VM.Name),
			"%s", api.Step("to see where the machine runs", "weir machine show "+shell.Word(m.GetName())))
	}

	if isServerAway(m) { // the protector translates the names of the disks
		return d.State != vm.Off, nil
	}

	for _, disk := range d.Disks {
		if volume := liveVolume(m.GetLive(), disk.Source); volume != "" && volume != api.MachineVolume(g.GetName(), disk.Disk) {
			return false, fmt.Errorf("%w: VM %s has volume %s as its disk %s; give each disk the name that it had at the source", api.ErrConflict, a.VM.Name, volume, disk.Disk)
		}
	}

	return d.State != vm.Off, nil
}

// advance takes the next steps of a machine's adoption, if it has one. The caller holds mu.
func (s *Service) advance(ctx context.Context, machine string) error {
	a := s.adoptions[machine]
	if a == nil {
		return nil
	}

	entry := s.groups.Named(machine)
	if entry == nil || a.Replace {
		return s.createAdopted(ctx, machine, a)
	}

	switch st := entry.Current(); {
	case st.Err != nil:
		return s.failAdoption(ctx, machine, st.Err)
	case st.Group == nil:
		return nil
	case st.ID != a.Group:
		return s.failAdoption(ctx, machine, errors.New("another group has taken its name"))
	case st.Group.Diverged.Get() != nil:
		return s.failAdoption(ctx, machine, st.Group.Diverged.Get())
	case entry.Record.Get().Act != group.ActNone:
		return nil
	}

	_, err := s.protect(ctx, machine, a.VM, vm.Domain{Name: a.VM.Name, UUID: a.UUID})
	return err
}

// createAdopted deletes the outdated copy of a machine, and creates the group that adopts it. The
// caller holds mu.
func (s *Service) createAdopted(ctx context.Context, machine string, a *adoption) (err error) {
	similar := s.openOldHashes(machine)
	defer func() {
		if err != nil {
			similar.Close()
		}
	}()

	if a.Replace {
		if err := s.gateway.DropGroup(ctx, machine, !a.Discard && s.hasUnsent(machine)); err != nil {
			return fmt.Errorf("deleting the outdated copy of machine %s: %w", machine, err)
		}
		next := *a
		next.Replace = false
		if err := store(s, machine, adoptionName, next); err != nil {
			return err
		}
		*a = next
	}

	return s.gateway.AdoptGroup(machine, a.Group, a.Holder, a.Settings.Group, similar)
}

// failAdoption removes what an adoption has created. The caller holds mu.
func (s *Service) failAdoption(ctx context.Context, machine string, cause error) error {
	if errors.Is(cause, context.Canceled) { // the next start resumes it
		return apierr.ErrStopping
	}
	if _, err := s.groups.Cluster.Refresh(ctx); err != nil {
		return err
	}

	s.keepGuards(ctx) // the cause may be a failover
	if err := s.gateway.DropGroup(ctx, machine, s.hasUnsent(machine)); err != nil {
		return err
	}
	if err := s.file(machine, adoptionName).Remove(s.proc.Files); err != nil {
		return err
	}

	delete(s.adoptions, machine)
	err := fmt.Errorf("%w: machine %s was not adopted, and its recovery points are unchanged: %v", api.ErrConflict, machine, cause)
	s.failures[machine] = failure{err, time.Now()}
	return err
}

// endAdoption completes the adoption of a machine whose protector runs, or removes its damaged
// record. The caller holds mu.
func (s *Service) endAdoption(machine string) error {
	a := s.adoptions[machine]
	if a != nil && a.Settings.Standby != nil {
		if err := s.protections.InheritStandby(machine, *a.Settings.Standby); err != nil {
			return err
		}
	}

	if err := s.file(machine, adoptionName).Remove(s.proc.Files); err != nil {
		return err
	}

	delete(s.adoptions, machine)
	s.scheduleScan()
	return nil
}

// Adopting reports an unfinished adoption to the gate of g. It reads the record, because callers of
// the gate may hold mu. The outdated copy that an adoption replaces is not affected, so that an
// operator can delete it.
func (s *Service) Adopting(g *group.Group) []gate.Op {
	var a adoption
	file := s.file(g.Name, adoptionName)
	object, err := file.Read()
	if err == nil {
		err = file.Decode(object, &a)
	}

	switch {
	case errors.Is(err, os.ErrNotExist), err == nil && a.Replace:
		return nil
	case err != nil:
		return []gate.Op{{
			Kind: gate.Adoption,
			Advice: api.Step("the record of the adoption cannot be read; repeat its command, or give it up",
				"weir protect stop "+shell.Word(g.Name)),
		}}
	}

	return []gate.Op{{Kind: gate.Adoption}}
}

// GiveUpAdoption ends the adoption of an open group, if there is one, even if its VM no longer
// exists. The machine then waits for rounds, and its protection can be stopped.
func (s *Service) GiveUpAdoption(ctx context.Context, machine string) error {
	g, _ := s.groups.Find(machine) // the stop reports the error
	if g == nil || s.Adopting(g) == nil {
		return nil
	}

	return s.locked(func() error {
		if err := g.Gate.Check(gate.Op{Kind: gate.StopProtection}); err != nil || s.Adopting(g) == nil {
			return err
		}

		a := cmp.Or(s.adoptions[g.Name], &adoption{Adoption: Adoption{VM: api.VMProtect{Reuse: true}}}) // its record may be damaged
		if s.adoptions[g.Name] == nil && g.Protector() != nil {
			return s.endAdoption(g.Name)
		}
		if _, err := s.protections.StartProtection(ctx, g.Name, startOf(a.VM)); err != nil {
			return err
		}
		if err := s.protections.InheritSuspect(ctx, g.Name); err != nil {
			return err
		}
		return s.endAdoption(g.Name)
	})
}

// hasUnsent reports whether this gateway's copy of a machine may have data that the cluster lacks.
// An open round does not count.
func (s *Service) hasUnsent(machine string) bool {
	g, err := s.groups.Find(machine)
	if err != nil {
		return true
	}
	committed := g.Path.Ledger().Committed.End
	p, err := s.protections.Protection(machine)
	if err != nil {
		return g.Path.LastSeq() > committed
	}
	return p.Last != nil && ident.Seq(p.Last.End) > committed
}

// Drop deletes this gateway's copy and records of a machine, and leaves the cluster's group as it
// is. It fails until another gateway has taken the group. The call can be repeated.
func (s *Service) Drop(ctx context.Context, machine string) error {
	return s.locked(func() error { return s.drop(ctx, machine, false) })
}

// drop is Drop for a caller that holds mu. With keep, the group's directory is only renamed.
func (s *Service) drop(ctx context.Context, machine string, keep bool) error {
	if !validName(machine, "vda") {
		return fmt.Errorf("%w: %q is not the name of a machine", api.ErrInvalid, machine)
	}
	if err := s.gateway.DropGroup(ctx, machine, keep); err != nil {
		return err
	}

	s.stopProtector(machine)
	if err := s.proc.Files.RemoveAll(s.dir(machine)); err != nil {
		return err
	}

	delete(s.adoptions, machine)
	delete(s.guards, machine)
	s.homes.Delete(machine)
	s.scheduleScan()
	return nil
}
