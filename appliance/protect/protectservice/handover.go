package protectservice

import (
	"context"
	"errors"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/gateway/group"
	"github.com/weirstor/weir/appliance/internal/describe"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/replicate/rpc"
)

// InheritStandby sets the directory for the standby disks of an adopted machine. It applies only to
// later volumes, so that a disk that was detached stays detached.
func (s *Service) InheritStandby(name string, in api.ProtectionStandby) error {
	m, err := s.find(name)
	if err != nil {
		return err
	}
	m.changing.Lock()
	defer m.changing.Unlock()
	var had []ident.UUID
	for _, v := range m.path.Volumes() {
		had = append(had, v.ID().UUID)
	}
	return m.change(func(r *record) { r.Standby, r.HadStandby = &in, had })
}

// InheritSuspect takes over the cluster's marks of suspect points, which the first round of a
// restored group would otherwise replace.
func (s *Service) InheritSuspect(ctx context.Context, name string) error {
	entry, err := s.groups.Entry(name)
	if err != nil {
		return err
	}

	m, err := s.find(name)
	if err != nil || m.stored.Load().First != 0 {
		return err
	}

	id := m.path.ID()
	spans := entry.Home.Cluster.SuspectPoints(ctx, id.UUID[:])
	if len(spans) == 0 {
		return nil
	}

	m.changing.Lock()
	defer m.changing.Unlock()
	return m.changeChecksLocked(func(c *checkRecord) { c.Suspect, c.Verified = spans, true }) // the former gateway has raised the alert
}

// EndedBeforeRestore reports whether the latest restore of a group has replaced a copy whose
// protection had ended.
func (s *Service) EndedBeforeRestore(home *group.Home) bool {
	branches := home.Branches()
	if len(branches) == 0 {
		return false
	}
	r, _ := readRecord(branches[len(branches)-1].Path)
	return r != nil && r.Ended != ""
}

// ordersFor is like m.receive, but also informs a server's agent of a cutover or a failover. The
// gateway itself cannot distinguish a failover from a takeover by another gateway, after which the
// server must keep serving.
func (s *Service) ordersFor(ctx context.Context, m *machine, in api.ProtectorReport) (api.ProtectorOrders, error) {
	orders, err := m.receive(ctx, in)
	if err != nil || orders.Stop != api.ProtectionPromoted || m.stored.Load().Kind != api.SourceServer || in.Removed {
		return orders, err
	}

	entry, err := s.groups.Entry(m.name)
	if err != nil {
		return orders, err
	}

	g, err := entry.Serving()
	if err != nil || g.Diverged.Get() == nil {
		return orders, err
	}
	if errors.Is(g.Diverged.Get(), group.ErrMoved) {
		orders.Moved = true
		return orders, nil
	}

	known, err := g.Cluster.MachineRecord(ctx, g.Path.ID())
	if errors.Is(err, rpc.ErrTooOld) || errors.Is(err, api.ErrNotFound) {
		return orders, nil
	}

	orders.FailedOver = describe.AwayAfterFailover(known)
	return orders, err
}
