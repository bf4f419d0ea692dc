package pair

import (
	"fmt"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/forecast"
	"github.com/weirstor/weir/target/backoff"
)

const (
	// shortBytes is the free space below which a gateway may have to refuse writes. Volumes leave
	// 16 MiB free, and the write log grows in steps of up to 32 MiB.
	shortBytes = 48 << 20

	// spaceMargin is how much more free space the secondary must have for a handover. Mirrored
	// writes change both disks alike, so the new primary keeps its lead, and does not hand back.
	spaceMargin = 16 << 20

	// spaceChecks is how many measurements in a row must call for a handover. The secondary's disk
	// and its reports lag behind, so a single one can show a lead that does not exist.
	spaceChecks = 8

	// spaceRetry is the least time between two handovers for the same shortage. The role comes back
	// if the partner cannot start, and each attempt makes the hosts wait.
	spaceRetry = 10 * time.Minute

	// partnerSpaceLife is how long the partner's last report of its disk counts. The link breaks at
	// each resync that finds the disk full, and that must not end the alert.
	partnerSpaceLife = time.Minute
)

// disk is the state of the file system that holds a member's volumes.
type disk struct {
	space *api.Space // nil if it is unknown, as for a partner with an older release
	full  bool       // the mirror has failed for lack of space, and has not caught up since
}

// isShort reports whether the member could not be relied on to take the hosts' writes.
func (d disk) isShort() bool { return d.space != nil && d.space.FreeBytes < shortBytes }

// canRelieve reports whether this disk could take writes that the other one cannot.
func (d disk) canRelieve(other disk) bool {
	if !other.isShort() || d.space == nil || d.isShort() {
		return false
	}
	return d.space.FreeBytes >= other.space.FreeBytes+spaceMargin
}

func (d disk) String() string {
	if d.space == nil {
		return "its free space is unknown"
	}
	return d.space.Path + " has " + forecast.Text(*d.space)
}

// diskReport is what the partner has last reported about its disk.
type diskReport struct {
	disk
	from partner
	at   time.Time
}

func (s *Supervisor) ownDisk() disk {
	return disk{space: s.ownSpace.Load(), full: s.mirrorFull.Load()}
}

func (s *Supervisor) partnerDisk(seen *snapshot) disk {
	if _, now := seen.partnerReports(); now.Space != nil {
		return disk{space: now.Space, full: now.Full}
	}

	last := s.lastPartnerDisk.Load()
	if last == nil || last.from != seen.state.Partner || time.Since(last.at) > partnerSpaceLife {
		return disk{}
	}
	return last.disk
}

// watchSpace measures this member's disk. A primary that is short of space leaves the hosts to a
// secondary that is not. A short secondary needs no rule: it leaves when a write to it fails.
func (s *Supervisor) watchSpace() {
	for due := 0; backoff.Sleep(s.ctx, beatInterval) == nil; {
		s.await(s.ctx, func(seen *snapshot) bool { return seen.state.isMember() })
		s.ownSpace.Store(s.opt.MeasureSpace())

		seen := s.seen.Load()
		own := s.ownDisk()
		_, reported := seen.partnerReports()
		other := disk{space: reported.Space, full: reported.Full}
		if other.space != nil {
			s.lastPartnerDisk.Store(&diskReport{disk: other, from: seen.state.Partner, at: time.Now()})
		}

		if seen.view.InSync {
			s.mirrorFull.Store(false)
		}
		recovered := own.space != nil && own.space.FreeBytes >= 2*shortBytes
		if recovered && !seen.state.YieldedForSpace.IsZero() {
			s.endShortage()
		}

		due++
		if !seen.mirrors() || !other.canRelieve(own) {
			due = 0
		}
		if due >= spaceChecks {
			s.yieldForSpace(own)
		}
	}
}

func (s *Supervisor) endShortage() {
	s.mu.Lock()
	defer s.mu.Unlock()

	s.state.YieldedForSpace = time.Time{}
	s.mustSave()
	s.publish()
}

// yieldForSpace ends the process if the partner can take over. An orderly shutdown would have to
// fail the writes that wait for space. After an exit, hosts send them again to the new primary,
// which has every acknowledged write, because the pair is in sync.
func (s *Supervisor) yieldForSpace(own disk) {
	s.mu.Lock()
	defer s.mu.Unlock()

	if time.Since(s.state.YieldedForSpace).Abs() < spaceRetry || isClosed(s.turn.ended) {
		return
	}
	if s.checkSwitch(s.checkPartnerCopy) != nil {
		return
	}

	s.state.YieldedForSpace = time.Now()
	s.markStale()
	s.exit(fmt.Sprintf("This gateway is short of disk space, so it stops, and %s takes over with every acknowledged write. "+
		"Free some space here: %v.", s.state.Partner.Name, own))
}

// checkPartnerSpace refuses a switch that the partner would undo at once.
func (s *Supervisor) checkPartnerSpace(seen *snapshot) error {
	other := s.partnerDisk(seen)
	if !other.isShort() || s.ownDisk().isShort() {
		return nil
	}

	name := seen.state.Partner.Name
	return api.Advise(fmt.Errorf("%w: %s is short of disk space: %v", api.ErrConflict, name, other), "%s", spaceAdvice(name))
}

func spaceAdvice(member string) string {
	return "free space on " + member + ", or enlarge its disk"
}

// namedDisk is the disk of a member.
type namedDisk struct {
	disk
	member string
}

// spaceProblems names the members that are short of space.
func spaceProblems(state string, primary, secondary namedDisk) (found []api.Health) {
	if primary.isShort() {
		found = append(found, api.Health{
			Rule:   api.RuleCapacity,
			Reason: fmt.Sprintf("the primary %s is short of disk space, so the hosts' writes may fail: %v", primary.member, primary.disk),
			Action: spaceAdvice(primary.member),
		})
	}

	var effect string
	switch {
	case state == api.PairPaired && secondary.isShort():
		effect = "it could not take the hosts' writes after a takeover"
	case state != api.PairPaired && secondary.full:
		effect = "it cannot catch up, and new writes are on one gateway only"
	default:
		return found
	}

	return append(found, api.Health{
		Rule:   api.RuleNotPaired,
		Reason: fmt.Sprintf("the secondary %s is short of disk space, so %s: %v", secondary.member, effect, secondary.disk),
		Action: spaceAdvice(secondary.member) + "; the pair then recovers by itself",
	})
}
