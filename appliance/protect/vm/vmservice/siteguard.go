package vmservice

import (
	"context"
	"errors"
	"fmt"
	"maps"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/gateway/gate"
	"github.com/weirstor/weir/appliance/internal/describe"
	"github.com/weirstor/weir/appliance/protect/vm"
	"github.com/weirstor/weir/raftstore/rights"
	"github.com/weirstor/weir/replicate/rpc"
	"github.com/weirstor/weir/target/shell"
)

// forbidden returns why the VM of a machine must not run on the host of a gateway that may share
// its disks with the machine's home, or "". The home gateway has a guard of its own, and a restore
// guards the definition on its own host.
func forbidden(m *rpc.MachineRecord, holder, self string) string {
	switch home, writer := m.GetHome().GetGateway(), describe.Writer(m); {
	case m.GetKind() != api.SourceVM || isClone(m, home, self):
	case writer != "" && writer != self:
		return describe.HalfWritten(m)
	case m.GetLive() != nil && home != self && holder != self:
		return "machine " + m.GetName() + " lives at the standby site"
	}
	return ""
}

// keepSiteGuards creates, enforces and ends the guards of the VMs that are forbidden to run.
func (p *pass) keepSiteGuards(ctx context.Context, machines []*rpc.GroupStatus) {
	due := map[string]guard{}
	for _, g := range machines {
		if m := g.GetMachine(); forbidden(m, g.GetGatewayName(), p.self) != "" && groupOfVM(machines, m.GetIdentity()) == g {
			if here := p.find(m.GetIdentity(), ""); here.Name != "" && p.guards[p.localName(g)].Group != groupID(g) {
				due[here.UUID] = guard{Group: groupID(g), VM: vm.Config{Libvirt: here.uri, UUID: here.UUID}}
			}
		}
	}

	maps.Copy(due, p.host.Guards)
	for uuid, g := range due {
		if err := p.keepSiteGuard(ctx, g); err != nil && ctx.Err() == nil {
			p.proc.Log.Warn("cannot keep a VM with outdated or half-written disks from running; retrying", "uuid", uuid, "err", err)
		}
	}
}

func (p *pass) keepSiteGuard(ctx context.Context, g guard) error {
	uuid := g.VM.UUID
	d, err := vm.Look(ctx, g.VM)
	if err != nil {
		return err
	}
	if !d.State.Active() {
		delete(p.pausedBlind, uuid)
	}

	_, stored := p.host.Guards[uuid]
	why, unknown := p.siteGuardReason(ctx, g, d)
	switch {
	case unknown == nil && why == "":
		return p.endSiteGuard(ctx, g, d)
	case unknown != nil && (!stored || p.pausedBlind[uuid]):
		return nil
	case unknown != nil: // the cluster may be lost for good, so an operator's resume stands
		why = "the cluster is unreachable, and last reported the VM's disks as outdated or half-written; " +
			api.Step("if they are current", shell.Join("virsh", "--connect", g.VM.Libvirt, "resume", uuid))
	}

	p.siteGuarded[uuid] = true
	if d.State == vm.Running {
		if err := vm.Pause(ctx, g.VM); err != nil {
			return err
		}
		p.pausedBlind[uuid] = unknown != nil
		p.proc.Event("error", "machine.source_paused", "the VM with the UUID "+uuid+" was paused on this host, because "+why)
	}

	if stored && !d.Autostart || p.hostDamage != nil {
		return nil
	}

	g.Autostart = g.Autostart || d.Autostart
	if err := p.changeHost(func(h hostRecord) { h.Guards[uuid] = g }); err != nil || !d.Autostart {
		return err
	}
	return vm.SetAutostart(ctx, g.VM, false)
}

// siteGuardReason returns why the VM that d describes must not run, or "". It asks the leader
// before the VM is changed or the guard ends, because the cached status may be outdated.
func (p *pass) siteGuardReason(ctx context.Context, g guard, d vm.Details) (string, error) {
	seen, _, err := p.groups.Cluster.LatestOf(g.Group)
	if err != nil {
		return "", err
	}

	reason := func(m *rpc.MachineRecord) string {
		own := p.machineOf(g.VM)
		inOtherGroup := own != "" && (own != p.localName(seen) || p.entryOf(seen) == nil)
		if d.State == vm.Missing || isLiveCopy(m, p.self, d.Disks) || inOtherGroup {
			return ""
		}
		return forbidden(m, seen.GetGatewayName(), p.self)
	}

	_, stored := p.host.Guards[g.VM.UUID]
	if why := reason(seen.GetMachine()); !stored && why == "" || stored && why != "" && d.State != vm.Running && !d.Autostart {
		return why, nil
	}

	ctx, cancel := context.WithTimeout(ctx, guardCallTimeout)
	defer cancel()

	host, err := p.groups.Cluster.ChangeHost(ctx, rights.Gateway, p.self, func(*rpc.HostRecord) error { return nil })
	if err != nil || host.GetSite() == "" { // a gateway of the standby site also sees the machine
		return "", err
	}

	m, err := p.groups.Cluster.MachineRecord(ctx, g.Group)
	if errors.Is(err, api.ErrNotFound) || errors.Is(err, rpc.ErrDenied) {
		return "", nil
	}
	return reason(m), err
}

// endSiteGuard removes a stored guard, and gives the VM its autostart flag back.
func (p *pass) endSiteGuard(ctx context.Context, g guard, d vm.Details) error {
	if _, stored := p.host.Guards[g.VM.UUID]; !stored {
		return nil
	}
	if g.Autostart && d.State != vm.Missing {
		if err := vm.SetAutostart(ctx, g.VM, true); err != nil {
			return err
		}
	}
	return p.changeHost(func(h hostRecord) { delete(h.Guards, g.VM.UUID) })
}

// visitGuarded handles a machine whose VM on this host has a site guard, or was started while it
// had one. The sighting outlasts the run for as long as the guard, so that the gateway that writes
// the disks compares them again.
func (p *pass) visitGuarded(g *rpc.GroupStatus, here localVM) (_ sighting, handled bool) {
	m := g.GetMachine()
	own, guarded := m.SightingBy(p.self), p.siteGuarded[m.GetIdentity()]
	switch ran := noteOf(own).Guarded; {
	case !guarded && !ran:
		return sighting{}, false
	case here.State.Active() && (guarded || own.GetState() != rpc.SightingOff):
		p.report(here, api.Step("it was started while the disks of machine "+m.GetName()+" were outdated or half-written; power it off with",
			shell.Join("virsh", "--connect", here.uri, "destroy", here.Name)))
		return sighting{visitorSighting(nil, here.State), note{Libvirt: here.uri, Guarded: true}.encode()}, true
	case !ran:
		return sighting{}, false
	case here.State == vm.InTransit:
		return p.unchanged(g), true
	case !here.State.Active() && forbidden(m, g.GetGatewayName(), p.self) != "":
		return sighting{rpc.SightingOff, own.GetNote()}, true
	}

	return sighting{}, true
}

// checkWhole refuses to protect a VM whose disks may be half-written. A failback adopts its own VM
// when that is whole.
func (s *Service) checkWhole(g *rpc.GroupStatus) error {
	m := g.GetMachine()
	if writer := describe.Writer(m); writer == "" || writer == s.proc.CertName && m.GetWriter().GetOperation() == api.OperationFailback {
		return nil
	}
	return api.Advise(fmt.Errorf("%w: %s, so the VM is not adopted", api.ErrConflict, describe.HalfWritten(m)), "%s", describe.HalfWrittenAction(m))
}

// clearObsoleteMark removes this gateway's mark from a machine that it holds, if no operation is
// left to do so, and the VM runs here or is no longer protected.
func (p *pass) clearObsoleteMark(ctx context.Context, g *rpc.GroupStatus) {
	open := p.held(g)
	if open == nil || describe.Writer(g.GetMachine()) != p.self {
		return
	}

	status, _ := p.protections.Protection(open.Name)
	r := p.active(open.Name)
	runs := r != nil && !r.AwaitsRestore && p.find(r.UUID, r.Libvirt).State == vm.Running
	if _, busy := open.Gate.InProgress(gate.RestoreMachine, gate.UnfinishedRestore); !busy && (runs || status.State == api.ProtectionStopped) {
		ctx, cancel := context.WithTimeout(ctx, guardCallTimeout)
		defer cancel()
		_ = p.groups.Cluster.ClearWriting(ctx, groupID(g)) // the next pass tries again
	}
}
