package vmservice

import (
	"context"

	"github.com/weirstor/weir/appliance/gateway/group"
	"github.com/weirstor/weir/appliance/internal/describe"
)

// Retire exempts the VM of a retired machine from requests for all VMs, calls deleteCopy, and
// deletes the machine's records. A protector that is still cleaning up its VM deletes them when it
// has finished.
func (s *Service) Retire(ctx context.Context, entry *group.Entry, deleteCopy func() error) error {
	return s.locked(func() error {
		if uuid := s.protections.Identities()[entry.Name]; s.host.Machines[uuid] == entry.Name {
			if err := s.rememberRetired(uuid); err != nil {
				return err
			}
		}

		if err := deleteCopy(); err != nil {
			return err
		}
		if s.homes.Delete(entry.Name); s.active(entry.Name) != nil {
			return nil
		}
		return s.drop(ctx, entry.Name, false)
	})
}

// isRetired reports whether the latest machine of a VM was retired, on any host of the site. The
// caller holds mu.
func (s *Service) isRetired(uuid string) bool {
	if g := groupOfVM(s.knownMachines(), uuid); g != nil {
		return describe.Retired(g) || s.host.Retired[uuid] && !describe.HasProtector(g)
	}
	return s.host.Retired[uuid]
}

// rememberRetired keeps a VM exempt after the cluster has deleted its machine. The caller holds mu.
func (s *Service) rememberRetired(uuid string) error {
	if s.host.Retired[uuid] || s.hostDamage != nil {
		return nil
	}
	return s.changeHost(func(h hostRecord) {
		h.Retired[uuid] = true
		delete(h.Machines, uuid)
	})
}
