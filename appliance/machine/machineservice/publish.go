package machineservice

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"os"
	"slices"
	"strings"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/gateway/group"
	"github.com/weirstor/weir/appliance/internal/cluster"
	"github.com/weirstor/weir/appliance/internal/describe"
	"github.com/weirstor/weir/raftstore/rights"
	"github.com/weirstor/weir/replicate/rpc"
)

const (
	upgradePoll    = 10 * time.Second // while a node is too old to keep records
	hostRefresh    = time.Hour        // the cluster may have lost the host's record
	unprotectedMax = 250
	textMax        = 200 // bytes of the name of an unprotected VM, and of the reason
)

// publisher writes what this daemon knows into the cluster's records. It compares with the cached
// status, so it makes no call while nothing changes. The time of the last round is not in the
// record, because the gateway reports it every second as the group's lag.
type publisher struct {
	*Service
	retryAt    time.Time
	host       *rpc.HostRecord // as last published
	hostAt     time.Time
	identities map[string]string // by group; read again after the first round of each protection
	started    map[string]time.Time
}

// Start begins to publish the records of this host and of its machines, and at a node to watch for
// suspect points.
func (s *Service) Start() {
	p := &publisher{Service: s, started: map[string]time.Time{}}
	s.proc.Closers.Every("records of machines", cluster.PollInterval, p.publish)
	if !s.proc.HasGateway() {
		s.proc.Closers.Every("suspect points", cluster.PollInterval, s.readSuspect)
	}
}

func (p *publisher) publish(ctx context.Context) {
	st, _, _ := p.cluster.Latest()
	if st.GetLeader() == "" {
		return
	}
	if p.lastKnown.Store(st); time.Now().Before(p.retryAt) {
		return
	}

	err := p.publishHost(ctx)
	for _, g := range p.groups.Serving() {
		if !errors.Is(err, rpc.ErrTooOld) && !errors.Is(err, api.ErrUnavailable) {
			machineErr := p.publishMachine(ctx, g)
			err = errors.Join(err, machineErr)
		}
	}

	if err != nil && ctx.Err() == nil {
		p.retryAt = time.Now().Add(upgradePoll)
		p.proc.Log.Debug("cannot update the records of machines", "err", err)
	}
}

func (p *publisher) publishHost(ctx context.Context) error {
	role, want := rights.Node, &rpc.HostRecord{Hostname: hostname(), Page: p.proc.Addresses().Page}
	if p.proc.HasGateway() {
		role = rights.Gateway
		all := p.Unprotected()
		for _, vm := range all[:min(len(all), unprotectedMax)] {
			want.Unprotected = append(want.Unprotected, &rpc.UnprotectedVM{
				Name:   clip(vm.Name),
				Reason: clip(vm.Reason),
				Failed: vm.Failed,
			})
		}
	}

	if proto.Equal(p.host, want) && time.Since(p.hostAt) < hostRefresh {
		return nil
	}

	_, err := p.cluster.ChangeHost(ctx, role, p.proc.CertName, func(h *rpc.HostRecord) error {
		h.Hostname, h.Page, h.Unprotected = want.Hostname, want.Page, want.Unprotected
		return nil
	})
	if err == nil {
		p.host, p.hostAt = want, time.Now()
	}
	return err
}

func hostname() string {
	name, _ := os.Hostname() // it only helps people and the check of the sites
	return clip(name)
}

func clip(text string) string { return strings.ToValidUTF8(text[:min(len(text), textMax)], "") }

func (p *publisher) publishMachine(ctx context.Context, g *group.Group) error {
	seen, _, _ := p.cluster.LatestOf(g.Path.ID())
	old := cmp.Or(seen.GetMachine(), &rpc.MachineRecord{})
	if seen.GetGatewayName() != p.proc.CertName || g.Protector() == nil && old.GetKind() == "" {
		return nil
	}

	next := proto.CloneOf(old)
	if p.observe(g, seen).update(next, p.proc.Clock.Now()); proto.Equal(old, next) {
		return nil
	}

	_, err := p.cluster.ChangeMachine(ctx, g.Path.ID(), func(m *rpc.MachineRecord) error {
		if m.GetVersion() == old.GetVersion() { // otherwise the group may have been fenced since that status
			m.Reset()
			proto.Merge(m, next)
		}
		return nil
	})
	return err
}

// observation is what a gateway knows about the machine of one of its groups.
type observation struct {
	holds      bool            // the gateway has the group's session
	attached   bool            // a host can write to one of the volumes
	protection *api.Protection // nil if the group receives no rounds
	identity   string
	place      *rpc.MachineHome // where the protected copy runs; it has no disks if they are not known
}

func (p *publisher) observe(g *group.Group, seen *rpc.GroupStatus) observation {
	o := observation{holds: bytes.Equal(seen.GetGateway(), g.Shared.GatewayID[:]) && g.Diverged.Get() == nil, place: &rpc.MachineHome{}}
	if g.Protector() == nil {
		o.attached = g.HasWriter()
		return o
	}

	protection, err := p.Protections.Protection(g.Name)
	if err != nil {
		return observation{}
	}
	if protection.Last != nil && !p.started[g.Name].Equal(protection.Started) {
		p.identities, p.started[g.Name] = p.Protections.Identities(), protection.Started
	}
	if o.protection = &protection; protection.Last != nil {
		o.identity = p.identities[g.Name]
	}

	proto.Merge(o.place, p.Home(g.Name))
	if o.place.Gateway, o.place.Host = p.proc.CertName, hostname(); protection.Kind != api.SourceVM {
		o.place.Host = clip(protection.Source)
	}
	return o
}

// update changes the record of a machine according to the observation.
func (o observation) update(m *rpc.MachineRecord, now time.Time) {
	p := o.protection
	switch {
	case p == nil && o.holds:
		if m.Protector = ""; o.attached {
			m.Kind = ""
		}
		return
	case p == nil, !o.holds && m.Kind != "": // a fenced gateway only fills in the record of a machine of an earlier release
		return
	}

	self, active := o.place.GetGateway(), o.holds && !p.Ended()
	atHome := m.Home == nil || m.Home.GetGateway() == self
	arrived := active && m.Protector == ""
	if active && m.Live != nil && p.Point != nil && o.isElsewhere(m, atHome) {
		m.Live, arrived = nil, true
	}

	if m.Live == nil && (atHome || arrived) || m.Kind == "" && atHome && !o.holds {
		if m.Kind, m.Identity = p.Kind, cmp.Or(o.identity, m.Identity); len(o.place.Disks) > 0 || len(m.Home.GetDisks()) == 0 || !atHome {
			carryPower(o.place, m.Home, now)
			carryNodes(o.place, m.Home)
			m.Home = o.place
		}
	}

	if m.Kind, m.EveryMs, m.Protector = cmp.Or(m.Kind, p.Kind), int64(p.Every*1000), ""; active {
		m.Protector = self
	}
	m.UncopiedDisk = active && len(p.Uncopied) > 0

	// The time of the comparison advances with every round, so only a large step is worth a Raft
	// entry.
	switch was := describe.Time(m.Compared); {
	case p.Compared.IsZero():
		m.Compared = 0
	case was.IsZero() || p.Compared.Before(was) || p.Compared.Sub(was) > max(now.Sub(was)/20, time.Minute):
		m.Compared = p.Compared.UnixNano()
	}
}

// carryNodes keeps the marks of the disks that a finished move has taken over from a node.
func carryNodes(to, from *rpc.MachineHome) {
	for _, d := range to.GetDisks() {
		if i := slices.IndexFunc(from.GetDisks(), func(was *rpc.MachineDisk) bool { return was.GetPath() == d.GetPath() }); i >= 0 {
			d.Node = from.GetDisks()[i].GetNode()
		}
	}
}

// isElsewhere reports whether the protected copy is not the one at the live place of m, so that an
// operator has moved the machine.
func (o observation) isElsewhere(m *rpc.MachineRecord, atHome bool) bool {
	if len(o.place.Disks) == 0 {
		return atHome && o.identity != "" && o.identity == m.Identity
	}
	live := m.Live
	for _, d := range o.place.Disks {
		onClone := live.Clone != "" && (d.Path == "" || strings.HasSuffix(d.Path, live.Clone))
		if onClone || slices.ContainsFunc(live.Disks, func(x *rpc.MachineDisk) bool { return x.Path == d.Path }) {
			return false
		}
	}
	return atHome || live.Domain != o.place.Domain && len(live.Disks) > 0
}
