package pair

import (
	"errors"
	"fmt"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/forecast"
	"github.com/weirstor/weir/appliance/pair/vote"
	"github.com/weirstor/weir/target/backoff"
)

const (
	// spaceMargin is how much more free space the secondary must have for a handover. Mirrored
	// writes change both disks alike, so the new primary keeps its lead, and does not hand back.
	spaceMargin = 16 << 20

	// spaceChecks is how many measurements in a row must call for a handover. The secondary's disk
	// and its reports lag behind, so a single one can show a lead that does not exist.
	spaceChecks = 8

	// spaceRetry is the least time between two handovers if the partner has not served after the
	// first. The role comes back if the partner cannot start, and each attempt makes the hosts wait.
	spaceRetry = 10 * time.Minute

	// fullRetry is how long a secondary whose disk was full, and is still short, postpones its next
	// resync. It must try at some time, because a resync frees what the primary has deleted.
	fullRetry = 5 * time.Minute

	// restartTime is how long a secondary that exits because of its full disk may need to return.
	restartTime = 10 * time.Second

	// partnerSpaceLife is how long the partner's last report of its disk counts. The link breaks at
	// each resync that finds the disk full, and that must not end the alert.
	partnerSpaceLife = time.Minute
)

var errShort = errors.New("this gateway is short of disk space")

// disk is the state of the file system that holds a member's volumes.
type disk struct {
	space *api.Space // nil if it is unknown
	full  bool       // the mirror has failed for lack of space, and has not caught up since

	restarting bool // the member has just left, presumably because the disk is full
}

// isShort reports whether the member could not be relied on to take the hosts' writes.
func (d disk) isShort() bool { return api.PairMember{Space: d.space}.IsShort() }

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
	return disk{space: s.ownSpace.Load(), full: !s.seen.Load().state.FullAt.IsZero()}
}

func (s *Supervisor) partnerDisk(seen *snapshot) disk {
	if _, now := seen.partnerReports(); now.Space != nil {
		return disk{space: now.Space, full: now.Full}
	}

	last := s.lastPartnerDisk.Load()
	if last == nil || last.from != seen.state.Partner || time.Since(last.at) > partnerSpaceLife {
		return disk{}
	}

	// A secondary that finds its disk full exits before it can report that.
	known := last.disk
	known.restarting = seen.view.Serving && known.isShort() && time.Since(last.at) < restartTime
	known.full = known.full || known.restarting
	return known
}

// watchSpace measures this member's disk. A primary that is short of space leaves the hosts to a
// secondary that is not. A short secondary leaves when a write to it fails, and returns when it has
// space.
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

		if seen.view.StaysOut {
			s.event(func(m *vote.Machine) vote.Step { return m.StayOut(s.waitsForSpace()) })
		}
		recovered := own.space != nil && own.space.FreeBytes >= 2*api.PairShortBytes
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

// waitsForSpace reports whether a resync would probably end with a full disk again. The caller
// holds the mutex.
func (s *Supervisor) waitsForSpace() bool {
	own := s.ownDisk()
	hasSpace := own.space != nil && !own.isShort()
	return !hasSpace && time.Since(s.state.FullAt).Abs() < fullRetry
}

// primaryToAwait returns the link to the former primary if this member, which has just got the role,
// should leave that primary time to restart. Otherwise it returns nil. The caller holds the mutex.
func (s *Supervisor) primaryToAwait() *session {
	c := s.lastPrimary
	if c == nil || c.resigned.Load() || !s.ownDisk().isShort() {
		return nil
	}

	last := c.report.Load()
	if last == nil || last.Space == nil || (disk{space: last.Space}).isShort() {
		return nil
	}
	return c
}

// decline offers the role to the former primary. The caller holds the mutex.
func (s *Supervisor) decline() {
	s.startError = fmt.Sprintf("%v: %v", errShort, s.ownDisk())
	s.opt.Event("warning", "pair.takeover_delayed", fmt.Sprintf("this gateway is short of disk space, so it waits up to %v "+
		"for %s to return before it serves the hosts: %v", partnerWait, s.state.Partner.Name, s.ownDisk()))
	s.run(s.machine.Decline())
}

// announceResignation asks the secondary not to wait for this primary, even if the secondary is
// short of space. It returns within exitLogTimeout, and does not need the mutex.
func (s *Supervisor) announceResignation() {
	seen := s.seen.Load()
	if seen == nil || !seen.view.Serving || seen.session == nil {
		return
	}

	received := make(chan struct{})
	go func() {
		defer close(received)
		seen.session.send(message{Resigns: true})
		seen.session.flush()
	}()

	select {
	case <-received:
	case <-time.After(exitLogTimeout):
	}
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
		action := spaceAdvice(primary.member)
		if state == api.PairPaired && secondary.space != nil && !secondary.isShort() {
			action = api.Step(action+". To let "+secondary.member+" serve the hosts meanwhile, run on "+primary.member, "weir pair switch")
		}

		found = append(found, api.Health{
			Rule:   api.RuleCapacity,
			Reason: fmt.Sprintf("the primary %s is short of disk space, so the hosts' writes may fail: %v", primary.member, primary.disk),
			Action: action,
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
