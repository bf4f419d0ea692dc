package failover

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/internal/cluster"
	"github.com/weirstor/weir/appliance/internal/describe"
	"github.com/weirstor/weir/appliance/machine/hypervisor"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/replicate/rpc"
)

const watchEvery = 2 * time.Second

// Watch keeps the cluster informed of whether machines run on the disks that this node has handed
// out, until the daemon stops.
func (s *Coordinator) Watch() {
	if s.proc.Role == api.RoleGateway {
		return
	}

	hypervisors := map[string]*hypervisor.Hypervisor{}
	for name, h := range s.proc.Config.Hypervisors {
		hypervisors[name] = hypervisor.New(h.Libvirt)
	}

	s.proc.Closers.Add("connections to hypervisors", func() error {
		for _, h := range hypervisors {
			h.Close()
		}
		return nil
	})

	starter := autostarter{s, map[ident.GroupID]time.Time{}}
	s.proc.Closers.Every("places of machines", watchEvery, func(ctx context.Context) { s.watch(ctx, hypervisors, starter) })
}

// watcher is one pass over the places at this node.
type watcher struct {
	standbySite
	hypervisors map[string]*hypervisor.Hypervisor
	unreachable map[string]bool // a hypervisor that hangs delays a pass only once
}

func (s *Coordinator) watch(ctx context.Context, hypervisors map[string]*hypervisor.Hypervisor, starter autostarter) {
	groups, disks := s.cluster.Cached()
	w := watcher{standbySite{
		node:   s.proc.CertName,
		data:   s.proc.Config.Data,
		now:    s.proc.Clock.Now(),
		clones: s.clones,
		disks:  disks,
	}, hypervisors, map[string]bool{}}

	for _, g := range groups {
		old := cmp.Or(g.GetMachine(), &rpc.MachineRecord{})
		id, err := rpc.ToGroup(g.GetGroup())
		if err != nil || old.GetLive() == nil && len(old.GetFormer()) == 0 && !describe.FailedOver(g) {
			continue
		}

		next := proto.CloneOf(old)
		w.update(ctx, g, next)
		if h := w.hypervisorOf(next.Live); h != nil {
			starter.visit(ctx, h, id, old, next)
		}
		if proto.Equal(old, next) {
			continue
		}

		_, err = s.cluster.ChangeMachine(ctx, id, func(m *rpc.MachineRecord) error {
			if m.GetVersion() == old.GetVersion() {
				m.Live, m.Former = next.Live, next.Former
			}
			return nil
		})
		if errors.Is(err, rpc.ErrTooOld) || errors.Is(err, api.ErrUnavailable) {
			return
		} else if err != nil {
			s.proc.Log.Warn("cannot record where a machine runs", "group", describe.GroupName(g), "err", err)
		}
	}
}

// hypervisorOf returns the hypervisor on which this node has defined the domain of a place, or nil
// if there is none that answers.
func (w watcher) hypervisorOf(p *rpc.MachinePlace) *hypervisor.Hypervisor {
	if p.GetNode() != w.node || p.GetDomain() == "" || w.unreachable[p.GetHypervisor()] {
		return nil
	}
	return w.hypervisors[p.GetHypervisor()]
}

func (w watcher) update(ctx context.Context, g *rpc.GroupStatus, m *rpc.MachineRecord) {
	w.derive(g, m)
	if m.Live.GetNode() == w.node {
		m.Live.Running = !describe.Served(g) && (w.inUse(m.Live) || w.domainRuns(ctx, m.Live, false))
	}

	m.Former = slices.DeleteFunc(m.Former, func(p *rpc.MachinePlace) bool {
		if p.GetNode() != w.node {
			return false
		}
		if shareDisk(p.Disks, m.Live.GetDisks()) {
			return true
		}
		if p.Clone == m.Live.GetClone() && m.Live.GetNode() == w.node { // the name of a deleted clone can be used again
			p.Clone = ""
		}

		p.Running = w.domainRuns(ctx, p, true) || (p.Gateway == "" && w.inUse(p))
		usable := slices.ContainsFunc(p.Disks, func(d *rpc.MachineDisk) bool { return !w.isStandby(d) && exists(d.Path) })
		return !p.Running && !usable && p.Domain == "" && !describe.FailedOver(g)
	})
}

// derive adds the place of a failover that this node completed before the cluster kept records of
// machines.
func (w watcher) derive(g *rpc.GroupStatus, m *rpc.MachineRecord) {
	known := func(p *rpc.MachinePlace) bool { return p.GetNode() == w.node && p.GetTerm() == w.fenceTerm(g) }
	if !describe.FailedOver(g) || known(m.Live) || slices.ContainsFunc(m.Former, known) {
		return
	}

	plan, err := w.plan(g, api.FailoverRequest{})
	if err != nil || plan.State != api.FailoverDone {
		return
	}

	clone, _ := w.storedClone(g) // plan has read it
	if place := w.placeOf(plan, clone != nil && clone.Chosen, w.fenceTerm(g), nil); m.Live == nil {
		m.Live = place
	} else {
		m.Former = append(m.Former, place)
	}
}

// domainRuns reports whether the domain that a plan has started at a place is running. While its
// hypervisor does not answer, the last result stands. The domain of a former place loses its
// autostart, and is forgotten once it is undefined.
func (w watcher) domainRuns(ctx context.Context, p *rpc.MachinePlace, former bool) bool {
	h := w.hypervisors[p.Hypervisor]
	if h == nil || p.Domain == "" {
		return false
	}
	if w.unreachable[p.Hypervisor] {
		return p.Running
	}

	ctx, cancel := context.WithTimeout(ctx, cluster.CallTimeout)
	defer cancel()

	domain := h.Domain(p.Domain, p.Run)
	state, err := domain.State(ctx)
	switch {
	case err != nil && !errors.Is(err, hypervisor.ErrForeign):
		w.unreachable[p.Hypervisor] = true
		return p.Running
	case former && state == hypervisor.Absent:
		p.Domain = ""
	case former:
		_ = domain.SetAutostart(ctx, false) // the next pass tries again
	}

	return state > hypervisor.Off
}
