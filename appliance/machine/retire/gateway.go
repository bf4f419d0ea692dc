package retire

import (
	"context"
	"slices"

	"github.com/weirstor/weir/appliance/gateway/group"
	"github.com/weirstor/weir/appliance/internal/describe"
	"github.com/weirstor/weir/raftstore/rights"
	"github.com/weirstor/weir/replicate/rpc"
)

// dropCopies deletes this gateway's copies of retired machines.
func (s *Service) dropCopies(ctx context.Context) {
	for _, entry := range s.Groups.All() {
		g := entry.Current().Group
		if g == nil || !s.isRetired(ctx, g) {
			continue
		}
		if err := s.dropCopy(ctx, entry); err != nil {
			s.Proc.Log.Debug("cannot delete the copy of a retired machine; retrying", "machine", entry.Name, "err", err)
		}
	}
}

// isRetired asks the leader before it returns true, because the cached status may precede a
// cancellation.
func (s *Service) isRetired(ctx context.Context, g *group.Group) bool {
	id := g.Path.ID()
	switch seen, _, err := s.Cluster.LatestOf(id); {
	case describe.Retired(seen):
		m, _ := s.Cluster.MachineRecord(ctx, id) // the next pass tries again
		return m.GetRetirement() != nil
	case seen == nil && err == nil && g.Protector() != nil && (g.Purged() || !g.Path.Ledger().Committed.IsZero()):
		h, _ := s.Cluster.ChangeHost(ctx, rights.Gateway, s.Proc.CertName, func(*rpc.HostRecord) error { return nil })
		return slices.Contains(h.GetRetired(), id.String())
	}
	return false
}

func (s *Service) dropCopy(ctx context.Context, entry *group.Entry) error {
	if _, err := s.Protections.StopProtection(ctx, entry.Name); err != nil {
		return err
	}
	return s.VMs.Retire(ctx, entry, func() error { return s.DropCopy(ctx, entry) })
}
