package protectservice

import (
	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/intercept"
	"github.com/weirstor/weir/intercept/leaf"
)

// inheritedTracking describes the change tracking that an earlier gateway has left at the source.
// Both maps are by the name of the disk.
type inheritedTracking struct {
	since  map[string]string     // the ID under which the source tracks the disk's changes
	states map[string]leaf.State // the disk's state hash when that tracking began
}

// InheritTracking lets the first round of an adopted machine read only the tracked changes of the
// disks whose copies have the given state hashes. A comparison follows in the background. If that
// round fails, the next one reads everything.
func (s *Service) InheritTracking(name string, since map[string]string, states map[string]leaf.State) error {
	m, err := s.find(name)
	if err != nil {
		return err
	}
	m.inherited.Store(&inheritedTracking{since: since, states: states})
	return nil
}

// applyInheritedLocked changes the plan of a round, so that it reads only the tracked changes of
// the disks for which InheritTracking allows that. changing must be locked.
func (m *machine) applyInheritedLocked(first *round, disks []api.RoundDisk) error {
	// The tracking is used at most once, so the round after a failed one reads everything.
	known := m.inherited.Swap(nil)
	if known == nil {
		return nil
	}

	// A local copy can be filled only by reading the whole disks.
	ledger := m.path.Ledger()
	firstRound := m.stored.Load().First == 0
	if !firstRound || m.path.LocalCopy() != intercept.HashesOnly {
		return nil
	}

	// The ledger's state hashes describe the volumes only if nothing was written after the commit.
	if m.path.RoundOpen() || m.path.LastSeq() != ledger.Committed.End {
		return nil
	}

	var unchecked []coverage
	for i, disk := range disks {
		volumeID := first.volumes[disk.Name].ID()
		state, committed := ledger.States[volumeID]

		// The tracked changes are complete only for a copy that has the content with which the
		// tracking began. Any other disk keeps its plan.
		tracked := known.since[disk.Name] != ""
		if !committed || !tracked || known.states[disk.Name] != state {
			continue
		}

		disks[i].Since = known.since[disk.Name]
		disks[i].Reason = ""
		unchecked = append(unchecked, coverage{
			Volume: volumeID.UUID,
			Paced:  first.began.UTC(),
			Spans:  []span{{Bytes: disk.Size}},
			Urgent: true,
		})
	}

	// This gateway has never compared those disks, so an urgent check follows. The first recovery
	// point does not wait for it.
	m.mu.Lock()
	m.pointFirst = true
	m.mu.Unlock()
	return m.changeChecksLocked(func(c *checkRecord) { c.Coverage = unchecked })
}
