package vmservice

import (
	"context"
	"slices"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/machine/platform"
	"github.com/weirstor/weir/appliance/protect/vm"
	"github.com/weirstor/weir/raftstore/meta"
)

// levelWait is how long a round waits to learn the cluster's feature level.
const levelWait = 2 * time.Second

// holdBackParts reports whether a machine's firmware and TPM must not get volumes yet. A node of
// release 0.4.0 would attach them as disks.
func (s *Service) holdBackParts(ctx context.Context, machine string) bool {
	g, err := s.groups.Find(machine)
	if err != nil || g.Shipper == nil {
		return false
	}
	if st, _, _ := g.Cluster.Latest(); st.GetLevel() >= meta.LevelHistory {
		return false
	}

	p, _ := s.protections.Protection(machine)
	if slices.ContainsFunc(p.Disks, func(d api.ProtectedDisk) bool { return d.Name == platform.TPMName || d.Name == platform.CodeName }) {
		return false
	}

	ctx, cancel := context.WithTimeout(ctx, levelWait)
	defer cancel()

	st, _ := g.Cluster.Refresh(ctx) // the next round asks again
	return st.GetLevel() < meta.LevelHistory
}

// KnownDomain returns this gateway's own copy of a machine's stored domain, or "".
func (s *Service) KnownDomain(machine string) string { return vm.KnownDomain(s.dir(machine)) }
