package vmservice

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/machine/machinedef"
	"github.com/weirstor/weir/appliance/machine/virt"
	"github.com/weirstor/weir/appliance/protect"
	"github.com/weirstor/weir/appliance/protect/vm"
	"github.com/weirstor/weir/replicate/rpc"
	"github.com/weirstor/weir/target/shell"
)

// PlanTakeOver returns the settings with which TakeOver would protect a machine, or why it would
// refuse. uri may be empty.
func (s *Service) PlanTakeOver(g *rpc.GroupStatus, uri string) (c vm.Config, _ error) {
	err := s.locked(func() (err error) {
		in := api.VMProtect{Name: g.GetName(), Libvirt: cmp.Or(uri, s.daemonFor(g.GetMachine().GetHome()))}
		s.completeRequest(g.GetName(), &in, s.inheritedSettings(g))
		c, err = s.configOf(in)
		c.UUID = g.GetMachine().GetIdentity()
		if other := s.machineOf(c); err == nil && other != "" && other != g.GetName() {
			err = fmt.Errorf("%w: the VM of machine %s is protected here as machine %s", api.ErrConflict, g.GetName(), other)
		}
		return cmp.Or(err, s.checkAdoptable(g))
	})
	return c, err
}

// daemonFor returns the libvirt daemon for a machine from the given home. The caller holds mu.
func (s *Service) daemonFor(home *rpc.MachineHome) string {
	switch known := slices.Collect(maps.Keys(s.host.Daemons)); {
	case home.GetGateway() == s.proc.CertName, slices.Contains(known, home.GetLibvirt()):
		return cmp.Or(home.GetLibvirt(), virt.SystemURI)
	case len(known) == 1:
		return known[0]
	}
	return virt.SystemURI
}

// TakeOver is like Adopt for a machine that is about to be restored. Its VM need not exist, and is
// not copied until NoteRestored.
func (s *Service) TakeOver(ctx context.Context, g *rpc.GroupStatus, uri, domain string, report func(api.Progress)) error {
	_, err := s.Adopt(ctx, Adoption{
		Group:      groupID(g),
		VM:         api.VMProtect{Name: domain, Libvirt: uri},
		ForRestore: true,
	}, report)
	return err
}

// AwaitsRestore reports whether a machine is between TakeOver and NoteRestored.
func (s *Service) AwaitsRestore(machine string) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	p := s.protectors[machine]
	return p != nil && p.AwaitsRestore
}

// NoteRestored makes the protector of a machine accept images that were written while the VM was
// shut off.
func (s *Service) NoteRestored(machine string) error {
	return s.restart(machine, nil, func(r *record) error {
		if err := vm.ConfirmPresence(s.proc.Files, s.dir(machine)); err != nil || !r.AwaitsRestore {
			return err
		}
		r.AwaitsRestore = false
		return store(s, machine, recordName, *r)
	})
}

// BeginSave makes the rounds of a machine copy whatever its images hold, even after a crash of the
// host, until end is called. The lost disks are not read. They stay in the recovery points with
// their last content, as the definition last describes them.
func (s *Service) BeginSave(machine string, lost []string, last api.MachineDefinition) (end func(), err error) {
	end = func() {
		_ = s.restart(machine, nil, func(*record) error { return nil }) // it fails only if the gateway is stopping
	}
	return end, s.restart(machine, &saving{lost, last}, func(r *record) error {
		if !r.AwaitsRestore && vm.HasMigrated(s.proc.Files, s.dir(machine)) { // the round reports it
			return nil
		}
		return vm.ConfirmPresence(s.proc.Files, s.dir(machine))
	})
}

// restart calls change while the protector of a machine is stopped. It does nothing if there is no
// protector.
func (s *Service) restart(machine string, save *saving, change func(*record) error) error {
	return s.locked(func() error {
		p := s.active(machine)
		if p == nil {
			return nil
		}

		s.stopProtector(machine)
		next := p.record
		if err := change(&next); err != nil {
			s.run(machine, p.record)
			return err
		}

		s.runSaving(machine, next, save)
		return nil
	})
}

// saving holds the arguments of BeginSave.
type saving struct {
	lost []string
	last api.MachineDefinition
}

// newSource returns the VM of a protector. save is nil except for the rounds of BeginSave.
func (s *Service) newSource(machine string, r record, save *saving) *vm.Source {
	if save != nil {
		r.Exclude = slices.Concat(r.Exclude, save.lost)
	}
	source := vm.NewSource(machine, r.Config, s.proc.Files, s.dir(machine), s.proc.Log)
	source.CheckEncrypted = func(ctx context.Context, disks []string) error {
		return s.checkPlainCopy(ctx, machine, disks)
	}
	return source
}

// sourceFor adapts the result of newSource to the state of its machine.
func (s *Service) sourceFor(ctx context.Context, source *vm.Source, machine string, r record, save *saving) protect.Source {
	_ = source.Tidy(ctx) // the first round repeats it and reports the error
	switch {
	case save != nil:
		return savingSource{source, machine, *save}
	case r.AwaitsRestore:
		return waitingSource{source, machine}
	}
	return siteSource{source, s, machine, r.QMP != ""}
}

// savingSource is the source of an undo snapshot.
type savingSource struct {
	*vm.Source
	machine string
	saving
}

// Copy implements protect.Source. Without the lost disks in the definition, a failover during the
// restore would leave them out.
func (s savingSource) Copy(ctx context.Context, r *protect.Round) (protect.Result, error) {
	r.Hurry()
	result, err := s.Source.Copy(ctx, r)
	for i, d := range s.last.Disks {
		lost := slices.ContainsFunc(s.lost, func(disk string) bool { return api.MachineVolume(s.machine, disk) == d.Volume })
		if def := result.Definition; lost && def != nil {
			machinedef.InsertDisk(def, i, d)
		}
	}
	return result, err
}

// waitingSource keeps the outdated or half-written images of a machine that was taken over out of
// its recovery points.
type waitingSource struct {
	*vm.Source
	machine string
}

// Describe implements protect.Source.
func (s waitingSource) Describe(context.Context) (protect.Machine, error) {
	return protect.Machine{}, fmt.Errorf("this gateway has taken the machine over for a restore, which is not complete; %s",
		api.Step("if none is running, repeat its command, or run", shell.Join("weir", "restore", s.machine, "--at", api.LatestPoint)))
}
