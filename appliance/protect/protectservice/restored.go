package protectservice

import (
	"fmt"
	"slices"
)

// RoundsAt returns, by disk, the sealed round that its copy descends from. It fails unless the
// copies show exactly the point that ends at end.
func (s *Service) RoundsAt(name string, end uint64) (map[string]string, error) {
	m, err := s.find(name)
	if err != nil {
		return nil, err
	}
	m.changing.Lock()
	defer m.changing.Unlock()
	r := m.stored.Load()
	if r.Last == nil || end < r.Last.End || end > uint64(m.path.LastSeq()) || m.path.RoundOpen() { // a snapshot's name may follow its round
		return nil, fmt.Errorf("the copy of machine %s has changed since point %d", name, end)
	}
	return r.rounds(), nil
}

// Rounds is like RoundsAt for the last sealed round. It returns nil for an unknown machine.
func (s *Service) Rounds(name string) map[string]string {
	m, err := s.find(name)
	if err != nil {
		return nil
	}
	return m.stored.Load().rounds()
}

func (r *record) rounds() map[string]string {
	since := map[string]string{}
	for _, d := range r.Disks {
		since[d.Name] = d.Since
	}
	return since
}

// CompareSoon has the rounds after the next one check all of a machine's disks in their spare time.
// The request survives a restart.
func (s *Service) CompareSoon(name string) error {
	m, err := s.find(name)
	if err != nil {
		return err
	}
	return m.compareSoon()
}

func (m *machine) compareSoon() error {
	m.changing.Lock()
	defer m.changing.Unlock()

	m.mu.Lock()
	m.pointFirst = true
	m.mu.Unlock()

	return m.changeChecksLocked(func(c *checkRecord) { // a disk without coverage is checked in full anyway
		c.Coverage = slices.Clone(c.Coverage)
		for i, have := range c.Coverage {
			c.Coverage[i] = coverage{
				Volume: have.Volume,
				Paced:  have.Paced,
				Spans:  []span{{have.size(), have.Spans[0].At}},
				Urgent: true,
			}
		}
	})
}

// comparingSoon reports whether the comparison of CompareSoon is incomplete, and has found no
// damage.
func (c *checkRecord) comparingSoon() bool {
	damaged := slices.ContainsFunc(c.Unverified, func(d unverifiedDisk) bool { return d.Damaged })
	return !damaged && slices.ContainsFunc(c.Coverage, func(have coverage) bool { return have.Urgent })
}

// reportComparedSoon logs the end of that comparison, as after a failback. Unverified disks have
// events of their own.
func (m *machine) reportComparedSoon(before *checkRecord) {
	if ended := before.comparingSoon() && !m.checks.Load().comparingSoon(); ended && len(before.Unverified) == 0 {
		m.sys.Event("info", "machine.compared", "machine "+m.name+" was compared with its copy after its restore, and they are equal")
	}
}
