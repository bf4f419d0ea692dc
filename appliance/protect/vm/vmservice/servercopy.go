package vmservice

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/internal/describe"
	"github.com/weirstor/weir/appliance/protect"
	"github.com/weirstor/weir/appliance/protect/vm"
	"github.com/weirstor/weir/replicate/rpc"
)

// This file protects the VM that stands in for a physical server at the standby site. That VM does
// not have the server's UUID, so it is recognized by its disks. Its gateway reports "left" while
// the VM is off and the cluster has all its writes.

// agentSilence is the time after which a failed-over server counts as shut down.
const agentSilence = 30 * time.Second

func isServerAway(m *rpc.MachineRecord) bool {
	return m.GetKind() == api.SourceServer && m.GetLive() != nil
}

// visitServer handles a physical server whose group this gateway does not hold.
func (p *pass) visitServer(ctx context.Context, g *rpc.GroupStatus) sighting {
	m := g.GetMachine()
	switch {
	case m.GetLive() == nil && g.GetGatewayName() == p.self:
		return p.unchanged(g)
	case m.GetHome().GetGateway() == p.self:
		return p.visitOriginal(g)
	case m.GetLive() != nil && describe.HasLeft(g):
		p.adoptServerCopy(ctx, g)
	case p.entryOf(g) != nil && p.protectors[p.localName(g)] != nil:
		return p.visitReturning(ctx, g)
	}

	return sighting{}
}

// visitOriginal reports a failed-over server as running for as long as its agent calls. The note
// keeps the settings for its return.
func (p *pass) visitOriginal(g *rpc.GroupStatus) sighting {
	m, seen := g.GetMachine(), p.unchanged(g)
	status, _ := p.protections.Protection(p.localName(g))
	calling := status.Leftovers && p.proc.Clock.Now().Sub(status.Reported) < agentSilence
	switch {
	case calling && describe.AwayAfterFailover(m) && p.entryOf(g) != nil:
		return sighting{rpc.SightingRunning, seen.note}
	case m.GetLive() != nil && len(seen.note) > 0:
		return sighting{rpc.SightingOff, seen.note}
	}
	return sighting{}
}

// adoptServerCopy adopts the VM on this host that uses the disks of a server's failover or cutover,
// if there is one.
func (p *pass) adoptServerCopy(ctx context.Context, g *rpc.GroupStatus) {
	m := g.GetMachine()
	for uri, list := range p.daemons {
		for _, here := range list {
			c := vm.Config{Libvirt: uri, UUID: here.UUID}
			leftOff := here.State == vm.Off && here.Name == m.GetLive().GetDomain() && m.GetLive().GetClone() == ""
			if other := p.machineOf(c); !(here.State.Active() || leftOff) || (other != "" && other != p.localName(g)) {
				continue
			}
			if d, err := vm.Look(ctx, c); err == nil && isLiveCopy(m, p.self, d.Disks) {
				p.adopt(ctx, g, localVM{here, uri})
				return
			}
		}
	}
}

// mayBeServerCopy reports whether a VM may be about to be adopted, so that no rule must make it a
// new machine. The caller holds mu.
func (s *Service) mayBeServerCopy(d vm.Domain) bool {
	return slices.ContainsFunc(s.knownMachines(), func(g *rpc.GroupStatus) bool {
		live := g.GetMachine().GetLive()
		if !isServerAway(g.GetMachine()) || describe.Retired(g) || g.GetMachine().GetHome().GetGateway() == s.proc.CertName {
			return false
		}
		if a := s.adoptions[s.localName(g)]; a != nil {
			return a.UUID == d.UUID
		}
		return describe.HasLeft(g) && d.Planned && (live.GetDomain() == "" || live.GetDomain() == d.Name)
	})
}

// serverDiskNames returns vm.Config.Names for the protector of a machine. The caller holds mu.
func (s *Service) serverDiskNames(ctx context.Context, machine string, c vm.Config) (protect.DiskNames, error) {
	if old := s.active(machine); old != nil {
		return old.Names, nil
	}
	for _, g := range s.knownMachines() {
		if isServerAway(g.GetMachine()) && s.entryOf(g) != nil && s.localName(g) == machine {
			d, err := vm.Look(ctx, c)
			return diskNamesAt(g.GetMachine().GetLive(), machine, d.Disks), err
		}
	}
	return nil, nil
}

// diskNamesAt maps each disk of a VM that is stored at the live place of a machine to the disk
// whose copy it is.
func diskNamesAt(live *rpc.MachinePlace, machine string, disks []vm.Location) protect.DiskNames {
	names := protect.DiskNames{}
	for _, d := range disks {
		if name, ok := strings.CutPrefix(liveVolume(live, d.Source), api.MachineVolume(machine, "")); ok {
			names[d.Disk] = name
		}
	}
	return names
}

// finalRound is a round that was requested after the copy of a server had been found off.
type finalRound struct {
	done  chan struct{}
	err   error     // valid once done is closed, like ended
	ended time.Time // for the delay before another attempt
}

const finalRoundRetry = 10 * time.Second

// serverCopyHasLeft reports whether g is a server whose copy on this host is off, and has no write
// that the cluster lacks. It requests the round that is needed for that.
func (p *pass) serverCopyHasLeft(ctx context.Context, g *rpc.GroupStatus, here vm.RunState) bool {
	r, open := p.active(p.localName(g)), p.held(g)
	if !isServerAway(g.GetMachine()) || r == nil || open == nil || open.Protector() == nil {
		return false
	}

	if here != vm.Off && here != vm.Missing {
		r.final = nil
		return false
	}

	if r.final == nil {
		final := &finalRound{done: make(chan struct{})}
		r.final = final
		p.scanner.Go(func() {
			defer close(final.done)
			release, err := open.Protector().HoldNewRound(ctx)
			if err == nil {
				release()
			}
			final.err, final.ended = err, time.Now()
		})
	}

	select {
	case <-r.final.done:
	default:
		return false
	}

	if r.final.err == nil {
		return !p.hasUnsent(p.localName(g))
	}
	if time.Since(r.final.ended) > finalRoundRetry {
		r.final = nil
	}
	return false
}

// visitReturning handles a server whose group another gateway has taken from this one. An
// interrupted return still needs the report "left". Once the server is at home, this gateway
// deletes its own copy, and leaves the VM and its disks alone.
func (p *pass) visitReturning(ctx context.Context, g *rpc.GroupStatus) sighting {
	machine, seen := p.localName(g), p.unchanged(g)
	if r := p.protectors[machine]; g.GetMachine().GetLive() != nil {
		if seen.state != rpc.SightingLeft || p.find(r.UUID, r.Libvirt).State.Active() {
			return sighting{state: rpc.SightingOff} // any sighting preserves the right to learn of the return
		}
		return seen
	}

	if err := p.drop(ctx, machine, p.hasUnsent(machine)); err != nil {
		p.proc.Log.Warn("cannot delete the copy of a server that has returned; retrying", "machine", machine, "err", err)
		return seen
	}

	p.proc.Event("info", "machine.handed_over", "machine "+machine+" has returned to gateway "+g.GetGatewayName())
	return sighting{}
}
