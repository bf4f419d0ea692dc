package vmservice

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/gateway/group"
	"github.com/weirstor/weir/appliance/internal/describe"
	"github.com/weirstor/weir/appliance/machine/power"
	"github.com/weirstor/weir/appliance/protect/vm"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/replicate/rpc"
)

// guard keeps the old VM of a machine that was failed over or moved from running beside its copy. It
// is stored, so that it also works while the cluster is unreachable.
type guard struct {
	Group     ident.GroupID `json:"group"`
	VM        vm.Config     `json:"vm"`
	Autostart bool          `json:"autostart,omitempty"` // the guard has cleared the flag
	Replaced  bool          `json:"replaced,omitempty"`  // the VM with this UUID was last found to be the copy itself
}

// guardCallTimeout is how long a VM that should be paused keeps running while the cluster does not
// answer.
const guardCallTimeout = 3 * time.Second

// keepGuards creates, enforces and ends the guards, and returns the state of each guarded VM. The
// caller holds mu.
func (s *Service) keepGuards(ctx context.Context) map[string]vm.RunState {
	due := maps.Clone(s.guards)
	for machine, p := range s.protectors {
		entry := s.groups.Named(machine)
		if _, has := due[machine]; has || entry == nil {
			continue
		}
		if seen, _, _ := s.groups.Cluster.LatestOf(entry.Current().ID); seen.GetMachine().GetLive() != nil && s.held(seen) == nil {
			due[machine] = guard{Group: entry.Current().ID, VM: p.Config}
		}
	}

	for machine, a := range s.adoptions {
		seen, _, _ := s.groups.Cluster.LatestOf(a.Group)
		if _, has := due[machine]; !has && describe.AwayAfterFailover(seen.GetMachine()) {
			due[machine] = guard{Group: a.Group, VM: vm.Config{Libvirt: a.VM.Libvirt, UUID: a.UUID, QMP: a.VM.QMP}}
		}
	}

	states := map[string]vm.RunState{}
	for machine, g := range due {
		state, err := s.keepGuard(ctx, machine, g)
		if err != nil && ctx.Err() == nil {
			s.proc.Log.Warn("cannot keep the old VM of a machine from running; retrying", "machine", machine, "err", err)
		}
		states[machine] = state
	}

	return states
}

// keepGuard returns vm.InTransit if the state of the VM is not known.
func (s *Service) keepGuard(ctx context.Context, machine string, g guard) (vm.RunState, error) {
	d, err := vm.Look(ctx, g.VM)
	if err != nil || d.Ending { // a paused VM that is being powered off must not be reported as running
		return vm.InTransit, err
	}

	seen, _, unknown := s.groups.Cluster.LatestOf(g.Group)
	m := seen.GetMachine()
	was, has := s.guards[machine]
	if unknown == nil && (!has || m.GetLive() == nil || !g.Replaced && (d.State == vm.Running || d.Autostart)) { // the cached record may precede a failback
		asking, cancel := context.WithTimeout(ctx, guardCallTimeout)
		m, unknown = s.groups.Cluster.MachineRecord(asking, g.Group)
		cancel()
	}

	switch {
	case errors.Is(unknown, api.ErrNotFound), unknown == nil && m.GetLive() == nil:
		return vm.InTransit, s.endGuard(ctx, machine, m.GetHome().GetGateway() == s.proc.CertName)
	case unknown == nil:
		g.Replaced = isLiveCopy(m, s.proc.CertName, d.Disks) || mayBeCutoverClone(m, d.Disks)
	case !has || s.overruled(machine):
		return d.State, nil
	}

	var notPaused error
	if d.State == vm.Running && !g.Replaced {
		notPaused = vm.Pause(ctx, g.VM)
		if notPaused == nil {
			d.State = vm.Paused
			s.proc.EventsOf(machine)("error", "machine.source_paused",
				"machine "+machine+" lives at the standby site, so its VM on this host was paused; its disks are unchanged")
		}
	}

	g.Autostart = g.Autostart || d.Autostart && !g.Replaced
	if !has || g.Autostart != was.Autostart || g.Replaced != was.Replaced {
		if err := store(s, machine, guardName, g); err != nil {
			return d.State, err
		}
		s.guards[machine] = g
	}

	if d.Autostart && !g.Replaced {
		err = vm.SetAutostart(ctx, g.VM, false)
	}
	return d.State, errors.Join(notPaused, err)
}

// mayBeCutoverClone reports whether a VM may run on the clone of an instant cutover, whose place the
// cluster does not know. Such a VM has none of the machine's former disks.
func mayBeCutoverClone(m *rpc.MachineRecord, disks []vm.Location) bool {
	live, former := m.GetLive(), m.GetHome().GetDisks()
	isFormer := func(d vm.Location) bool {
		return slices.ContainsFunc(former, func(h *rpc.MachineDisk) bool { return h.GetPath() == d.Source })
	}
	return live.GetCutover() && len(live.GetDisks()) == 0 && len(former) > 0 && len(disks) > 0 && !slices.ContainsFunc(disks, isFormer)
}

// overruled reports whether an operator has taken a machine's group back, which is possible without
// the cluster, or whether the gateway has no such group.
func (s *Service) overruled(machine string) bool {
	g, err := s.groups.Find(machine)
	return errors.Is(err, api.ErrNotFound) || err == nil && g.Diverged.Get() == nil && g.Record.Get().Act != group.ActNone
}

// endGuard removes a machine's guard, if it has one. If the machine has returned, its VM gets its
// autostart flag back. The caller holds mu.
func (s *Service) endGuard(ctx context.Context, machine string, returned bool) error {
	g, has := s.guards[machine]
	if !has {
		return nil
	}

	if returned && g.Autostart {
		if err := vm.SetAutostart(ctx, g.VM, true); err != nil {
			return fmt.Errorf("restoring the autostart of machine %s: %w", machine, err)
		}
	}

	if err := s.file(machine, guardName).Remove(s.proc.Files); err != nil {
		return err
	}

	delete(s.guards, machine)
	return nil
}

// AllowStart ends the guard of a machine whose record says that it is at home again, and restores
// the autostart flag of its VM.
func (s *Service) AllowStart(ctx context.Context, machine string) error {
	return s.locked(func() error { return s.endGuard(ctx, machine, true) })
}

// Release gives up a machine that has moved for good. It powers the old VM off, which keeps its
// definition and its disks, calls setAside, and deletes the machine's records.
func (s *Service) Release(ctx context.Context, machine string, setAside func() error) error {
	return s.locked(func() error {
		state := s.keepGuards(ctx)[machine]
		if g, has := s.guards[machine]; has && !g.Replaced && g.VM.QMP == "" && state.Active() {
			old := power.Domain{Libvirt: g.VM.Libvirt, UUID: g.VM.UUID}
			if err := old.OffAfter(ctx, func() error { return nil }); err != nil {
				return fmt.Errorf("powering the old VM off: %w", err)
			}
		}

		if err := setAside(); err != nil {
			return err
		}
		return s.drop(ctx, machine, true)
	})
}

// Source returns how to reach the VM that this gateway protects as a machine, or has protected
// until a failover or a cutover.
func (s *Service) Source(machine string) (vm.Config, bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if p := s.protectors[machine]; p != nil {
		return p.Config, true
	}
	g, has := s.guards[machine]
	return g.VM, has
}
