package meta

import (
	"math"
	"slices"
	"time"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/replicate/chain"
	"github.com/weirstor/weir/replicate/rpc"
)

// MaxLockDays is the maximum duration of a retention lock.
const MaxLockDays = 3650

// A lock measures time in seconds on its own clock, which only Tick advances.
const (
	lockHour   = 3600
	lockDay    = 24 * lockHour
	hourlyDays = 2 // number of days for which hourly points stay locked
)

// lock is the retention lock of a group. Once an hour it locks the current head, so that nobody can
// choose which points are locked and their number does not depend on the write load. The zero value
// means no lock.
type lock struct {
	days   uint32
	clock  uint64
	points []lockedPoint // oldest first, copy-on-write; a point repeats if it was the head for several hours

	minimum   uint32 // a copy of State.MinimumDays
	refusal   Refusal
	refusedAt uint64 // on the lock's clock
}

func (l *lock) active() bool { return l.days > 0 || l.minimum > 0 }

// setDays sets the group's own duration and the cluster's minimum. Without either, the lock is
// removed.
func (l *lock) setDays(own, minimum uint32) {
	if l.days, l.minimum = own, minimum; !l.active() {
		*l = lock{}
	}
}

type lockedPoint struct {
	number      uint64
	since       uint64 // when the point was locked, on the lock's clock
	daily       bool   // locked for the lock's full duration, not only for hourlyDays
	storedBytes uint64 // the group's size at that time; 0 if unknown
}

func (l *lock) code(c *coder) {
	c.uint32(&l.days)
	c.uvarint(&l.clock)

	points := slices.Clone(l.points) // the coder assigns to fields even when encoding, and clones share the list
	list(c, &points, MaxListItems, 4, func(p *lockedPoint) {
		c.uvarint(&p.number)
		c.uvarint(&p.since)
		c.flag(&p.daily)
		c.uvarint(&p.storedBytes)
	})

	if c.reading {
		l.points = points
	}
}

// remaining returns how long p stays locked.
func (l *lock) remaining(p lockedPoint) time.Duration {
	days := max(l.days, l.minimum)
	if !p.daily {
		days = max(min(l.days, hourlyDays), min(l.minimum, minimumHourlyDays))
	}
	return time.Duration(max(p.since+uint64(days)*lockDay, l.clock)-l.clock) * time.Second
}

// remainingOf returns how long the point with the given number stays locked, or 0 if it is not
// locked.
func (l *lock) remainingOf(number uint64) (left time.Duration) {
	for _, p := range l.points {
		if p.number == number {
			left = max(left, l.remaining(p))
		}
	}
	return left
}

// restarted returns a copy of the lock in which every point has its full time left. Metadata saved
// outside Raft uses this form, so that it does not change with every Tick.
func (l *lock) restarted() lock {
	out := lock{days: l.days, minimum: l.minimum}
	for _, p := range l.points {
		out.points = append(out.points, lockedPoint{number: p.number, daily: p.daily})
	}
	return out
}

// advanceLock unlocks expired points, and locks the head if no point has been locked in the current
// hour of the lock's clock. A retired machine gets no new locks, so that its group can be deleted
// when the last one has expired.
func (s *State) advanceLock(g *group, storedBytes uint64) {
	l := &g.lock
	points := slices.DeleteFunc(slices.Clone(l.points), func(p lockedPoint) bool { return l.remaining(p) == 0 })
	hasHour := slices.ContainsFunc(points, func(p lockedPoint) bool { return p.since/lockHour == l.clock/lockHour })
	hasDay := slices.ContainsFunc(points, func(p lockedPoint) bool { return p.daily && p.since/lockDay == l.clock/lockDay })
	if head, ok := g.tree.Back(); ok && l.active() && !hasHour && !s.Retired(g.id) && g.usable(head) {
		points = append(points, lockedPoint{
			number:      head.number(),
			since:       l.clock,
			daily:       !hasDay,
			storedBytes: storedBytes,
		})
	}

	if !slices.Equal(points, l.points) {
		s.metadataVersion++
		l.points = points
	}
}

// usable reports whether a point has at least one volume whose first sync is complete. One is
// enough, so that adding a volume does not delay the locking of the others.
func (ps *Points) usable(p packedPoint) bool {
	c, err := chain.DecodeCommit([]byte(ps.fullCommit(p)))
	return err == nil && slices.ContainsFunc(c.Volumes, func(v chain.VolumeState) bool { return !v.Partial })
}

// SetLock sets a group's retention lock together with its quota. Without a quota, a locked group
// could fill the disks that all groups share. The new duration also applies to points that are
// already locked.
type SetLock struct {
	Group   ident.GroupID
	Days    uint32 // 0 removes the lock
	Quota   uint64 // bytes
	Shorten bool   // allow Days to be less than the current duration
}

func (*SetLock) Kind() Kind { return KindSetLock }

func (m *SetLock) code(c *coder) {
	c.fixed(m.Group.UUID[:])
	c.uint32(&m.Days)
	c.uvarint(&m.Quota)
	c.flag(&m.Shorten)
}

func (m *SetLock) apply(s *State, _ uint64) Result {
	g, err := s.group(m.Group)
	switch {
	case err != nil:
		return Result{Err: err}
	case m.Days > MaxLockDays:
		return refuse(rpc.ErrBadRequest, "a lock of %d days, at most %d", m.Days, MaxLockDays)
	case m.Days < g.lock.days && !m.Shorten:
		return refuse(rpc.ErrInUse, "group %s is locked for %d days, which is longer", g.name, g.lock.days)
	case m.Days > 0 && m.Quota == 0:
		return refuse(rpc.ErrBadRequest, "a locked group needs a quota")
	}

	s.setQuota(m.Group, m.Quota)
	g.lock.setDays(m.Days, s.minimum.days)
	s.advanceLock(g, 0)
	return Result{}
}

// Tick advances the clocks of retention locks by an interval that the leader has measured on a
// monotonic clock.
type Tick struct {
	Seconds uint32
	Groups  []TickGroup
}

// TickGroup identifies a group that was locked during the whole interval of a Tick.
type TickGroup struct {
	Group  ident.GroupID
	Stored uint64 // bytes on the node that stores the most of the group; 0 if unknown
}

func (*Tick) Kind() Kind { return KindTick }

func (m *Tick) code(c *coder) {
	c.uint32(&m.Seconds)
	list(c, &m.Groups, MaxListItems, 17, func(g *TickGroup) {
		c.fixed(g.Group.UUID[:])
		c.uvarint(&g.Stored)
	})
}

func (m *Tick) apply(s *State, _ uint64) Result {
	for _, t := range m.Groups {
		if g := s.groups[t.Group]; g != nil && g.lock.active() {
			g.lock.clock += uint64(m.Seconds)
			s.advanceLock(g, t.Stored)
		}
	}
	return Result{}
}

// TickToLockHead returns the Tick that locks the head of a group at once, or nil if the head is
// locked or cannot be. A lock takes one point in each hour of its clock, so the Tick ends the
// present hour. That brings the end of the group's other locks forward by at most an hour.
func (s *State) TickToLockHead(id ident.GroupID) *Tick {
	g := s.groups[id]
	if g == nil || !g.lock.active() || s.Retired(id) {
		return nil
	}
	if head, ok := g.tree.Back(); !ok || !g.usable(head) || g.lock.remainingOf(head.number()) > 0 {
		return nil
	}
	return &Tick{Seconds: uint32(lockHour - g.lock.clock%lockHour), Groups: []TickGroup{{Group: id}}}
}

// HasLock reports whether a group has a retention lock, or the cluster a minimum retention.
func (s *State) HasLock(id ident.GroupID) bool {
	g := s.groups[id]
	return g != nil && g.lock.active()
}

// LockedFor returns the minimum time for which a point stays locked, or 0 if it is not locked.
func (ps *Points) LockedFor(number uint64) time.Duration { return ps.lock.remainingOf(number) }

// Locked returns the numbers of the locked points, ascending.
func (ps *Points) Locked() (numbers []uint64) {
	for _, p := range ps.lock.points {
		numbers = append(numbers, p.number)
	}
	return slices.Compact(numbers)
}

// Growth returns the growth rate of a locked group over the last day, in bytes per day, given its
// current size. ok is false until at least an hour of history is available.
func (ps *Points) Growth(storedBytes uint64) (perDay uint64, ok bool) {
	if storedBytes == 0 {
		return 0, false
	}
	for _, p := range ps.lock.points {
		if age := ps.lock.clock - p.since; p.storedBytes > 0 && age >= lockHour && age <= lockDay {
			return uint64(math.Round(float64(storedBytes-min(storedBytes, p.storedBytes)) * lockDay / float64(age))), true
		}
	}
	return 0, false
}

// protected returns the numbers of a group's pinned and locked points. Like named points and the
// head, these are never deleted by a retention rule.
func (s *State) protected(g *group) map[uint64]bool {
	out := cloneMap(s.pinned(g.id))
	for _, p := range g.lock.points {
		out[p.number] = true
	}
	return out
}
