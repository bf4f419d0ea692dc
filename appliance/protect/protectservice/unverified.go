package protectservice

import (
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/target/shell"
)

// unverifiedDisk is a disk that a restore has not compared in full. Its copy consists of the
// restored point and the tracked changes since, so a difference between the two is damage on the
// disk, and must not be copied.
type unverifiedDisk struct {
	Name  string     `json:"name"`
	Point ident.Seq  `json:"point"`
	Pin   ident.UUID `json:"pin"`
	Only  []string   `json:"only,omitempty"` // as in the restore

	// Both are zero while the comparison is in progress.
	Damaged bool      `json:"damaged,omitempty"`
	Lost    time.Time `json:"tracking_lost,omitzero"`
}

func (d unverifiedDisk) comparing() bool { return !d.Damaged && d.Lost.IsZero() }

func (d unverifiedDisk) expired(now time.Time) bool {
	return !d.Lost.IsZero() && now.Sub(d.Lost) >= differenceAlert
}

// problem returns the warning for a disk whose comparison has failed.
func (d unverifiedDisk) problem(machine string) string {
	words := []string{"weir", "restore", machine, "--at", strconv.FormatUint(uint64(d.Point), 10)}
	for _, disk := range d.Only {
		words = append(words, "--only", disk)
	}

	again := shell.Join(append(words, "--stop", "--start")...)
	if d.Damaged {
		return api.Step(fmt.Sprintf("disk %s still has damage that its restore to point %d has missed. That point is intact, and the damage is not copied. "+
			"To repair the disk, restore it again", d.Name, d.Point), again)
	}

	cause := fmt.Sprintf("the restore of disk %s to point %d cannot be verified, because its change tracking has ended too early", d.Name, d.Point)
	return api.Steps(
		api.Step(cause+". If its storage was sound, end this warning with", "weir verify --group "+shell.Word(machine)),
		api.Step("Otherwise the disk and the later points may have damage, so restore it again", again))
}

// NoteRestored records that a restore has returned the disks in only, or else all, to a point, and
// has not compared the assumed ones in full. CompareSoon must precede it for those.
func (s *Service) NoteRestored(name string, point ident.Seq, pin ident.UUID, only, assumed []string) error {
	m, err := s.find(name)
	if err != nil {
		return err
	}
	return m.noteRestored(unverifiedDisk{Point: point, Pin: pin, Only: only}, assumed)
}

func (m *machine) noteRestored(restore unverifiedDisk, assumed []string) error {
	m.changing.Lock()
	defer m.changing.Unlock()
	return m.changeChecksLocked(func(c *checkRecord) {
		c.dropUnverified(func(d unverifiedDisk) bool { return len(restore.Only) == 0 || slices.Contains(restore.Only, d.Name) })
		for _, disk := range assumed {
			restore.Name = disk
			c.Unverified = append(c.Unverified, restore)
		}
	})
}

// NeedsPin reports whether a pin keeps the point of an unverified restore. It reads the records,
// because a group may be closed.
func (s *Service) NeedsPin(pin ident.UUID) bool {
	for _, entry := range s.groups.All() {
		var c checkRecord
		file := checksFile(entry.Home.Dir())
		if object, err := file.Read(); err != nil || file.Decode(object, &c) != nil {
			continue
		}
		if slices.ContainsFunc(c.Unverified, func(d unverifiedDisk) bool { return d.Pin == pin }) {
			r, _ := readRecord(entry.Home.Dir()) // in doubt, the pin stays
			return r == nil || r.Ended == ""
		}
	}

	return false
}

// DamagedDisks returns the disks of a machine on which a restore is known to have left damage.
func (s *Service) DamagedDisks(name string) (disks []string) {
	m, err := s.find(name)
	if err != nil {
		return nil
	}
	for _, d := range m.checks.Load().Unverified {
		if d.Damaged {
			disks = append(disks, d.Name)
		}
	}
	return disks
}

// AllowDamage lets rounds read damaged disks in full until end is called, for the undo snapshot of
// the restore that repairs them.
func (s *Service) AllowDamage(name string) (end func()) {
	m, err := s.find(name)
	if err != nil {
		return func() {}
	}
	m.damageAllowed.Store(true)
	return func() { m.damageAllowed.Store(false) }
}

func (c *checkRecord) dropUnverified(drop func(unverifiedDisk) bool) {
	c.Unverified = slices.DeleteFunc(slices.Clone(c.Unverified), drop)
}

// checkUndamaged returns an error if the named disk, or any disk if name is empty, has damage that
// must not reach its copy.
func (m *machine) checkUndamaged(name string) error {
	for _, d := range m.checks.Load().Unverified {
		if d.Damaged && (name == "" || d.Name == name) {
			return api.Advise(fmt.Errorf("%w: %s", api.ErrDiffers, d.problem(m.name)),
				"to accept the disk as it is instead, stop the machine's protection, and protect it again")
		}
	}
	return nil
}

// failComparisonLocked ends the comparison of a restored disk with the result that mark sets. It
// reports false if none was in progress. changing must be locked.
func (m *machine) failComparisonLocked(disk string, mark func(*unverifiedDisk)) (bool, error) {
	list := slices.Clone(m.checks.Load().Unverified)
	i := slices.IndexFunc(list, func(d unverifiedDisk) bool { return d.Name == disk && d.comparing() })
	if i < 0 {
		return false, nil
	}
	mark(&list[i])
	m.sys.Event("error", "machine.restore_unverified", "machine "+m.name+": "+list[i].problem(m.name))
	return true, m.changeChecksLocked(func(c *checkRecord) { c.Unverified = list })
}

// noteFullReadsLocked precedes the seal of r. A full read has made the copy equal to the disk,
// which leaves nothing to compare the disk with. changing must be locked.
func (m *machine) noteFullReadsLocked(r *round) error {
	for _, d := range r.plan.Disks {
		stored, _ := m.stored.Load().disk(d.Name)
		if tracked := d.Since != "" && stored.Since != ""; tracked {
			continue
		}
		if _, err := m.failComparisonLocked(d.Name, func(d *unverifiedDisk) { d.Lost = m.sys.Now().UTC() }); err != nil {
			return err
		}
	}
	return nil
}

// settleUnverifiedLocked forgets the disks that the sealed round r has verified or lacks, and
// expired warnings. changing must be locked.
func (m *machine) settleUnverifiedLocked(r *round) error {
	checks := m.checks.Load()
	var settled []string
	for _, d := range checks.Unverified {
		v := r.volumes[d.Name]
		if v == nil || d.expired(m.sys.Now()) {
			settled = append(settled, d.Name)
		} else if have, ok := checks.coverageOf(v.ID().UUID, v.Size()); ok && !have.Urgent && d.comparing() {
			settled = append(settled, d.Name)
			m.sys.Event("info", "machine.compared", fmt.Sprintf("disk %s of machine %s was compared in full, so its restore to point %d is verified", d.Name, m.name, d.Point))
		}
	}

	if len(settled) == 0 {
		return nil
	}

	return m.changeChecksLocked(func(c *checkRecord) {
		c.dropUnverified(func(d unverifiedDisk) bool { return slices.Contains(settled, d.Name) })
	})
}

// acceptUnverifiedLocked ends the warnings about a tracking that was lost before a time. changing
// must be locked.
func (m *machine) acceptUnverifiedLocked(before time.Time) error {
	accepted := func(d unverifiedDisk) bool { return !d.Lost.IsZero() && d.Lost.Before(before) }
	if !slices.ContainsFunc(m.checks.Load().Unverified, accepted) {
		return nil
	}
	return m.changeChecksLocked(func(c *checkRecord) { c.dropUnverified(accepted) })
}
