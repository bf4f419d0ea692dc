package protection

import (
	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/intercept"
	"github.com/weirstor/weir/intercept/leaf"
)

// inheritedTracking says that the source has tracked each disk under an ID since it had a state
// hash. Both maps are by disk.
type inheritedTracking struct {
	since  map[string]string
	states map[string]leaf.State
}

// InheritTracking lets the first round of an adopted machine read only the tracked changes of the
// disks whose copies have the given state hashes. A comparison follows in the background. If that
// round fails, the next one reads everything.
func (s *Service) InheritTracking(name string, since map[string]string, states map[string]leaf.State) error {
	m, err := s.find(name)
	if err == nil {
		m.inherited.Store(&inheritedTracking{since, states})
	}
	return err
}

// applyInheritedLocked changes the plan of a round accordingly. A local copy can be filled only by
// reading. changing must be locked.
func (m *machine) applyInheritedLocked(r *round, disks []api.RoundDisk) error {
	known := m.inherited.Swap(nil)
	if known == nil {
		return nil
	}

	ledger := m.path.Ledger()
	if m.stored.Load().First != 0 || m.path.LocalCopy() != intercept.HashesOnly || m.path.RoundOpen() || m.path.LastSeq() != ledger.Committed.End {
		return nil
	}

	var unchecked []coverage
	for i, d := range disks {
		id := r.volumes[d.Name].ID()
		if state, ok := ledger.States[id]; ok && known.since[d.Name] != "" && known.states[d.Name] == state {
			disks[i].Since, disks[i].Reason = known.since[d.Name], ""
			unchecked = append(unchecked, coverage{
				Volume: id.UUID,
				Paced:  r.began.UTC(),
				Spans:  []span{{Bytes: d.Size}},
				Urgent: true,
			})
		}
	}

	m.mu.Lock()
	m.pointFirst = true
	m.mu.Unlock()
	return m.changeChecksLocked(func(c *checkRecord) { c.Coverage = unchecked })
}
