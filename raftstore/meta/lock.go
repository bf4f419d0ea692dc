package meta

import (
	"math"
	"slices"
	"time"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/replicate/chain"
	"github.com/weirstor/weir/replicate/rpc"
)

// MaxLockDays bounds a lock.
const MaxLockDays = 3650

// The times of a lock are seconds of its own clock, which only Tick moves.
const (
	lockHour   = 3600
	lockDay    = 24 * lockHour
	hourlyDays = 2 // for which the point of each hour is locked
)

// lock is the retention lock of a group: once an hour it takes the head, so that nobody chooses the points, and their number does not
// depend on what is written. The zero value is no lock.
type lock struct {
	days   uint32
	clock  uint64
	points []lockedPoint // oldest first; a point that was the head for long stands several times. Replaced, never changed in place
}

type lockedPoint struct {
	number      uint64
	since       uint64 // by the lock's clock
	daily       bool   // locked for all days of the lock
	storedBytes uint64 // bytes that the group had then; 0: not known
}

func (l *lock) code(c *coder) {
	c.uint32(&l.days)
	c.uvarint(&l.clock)
	points := slices.Clone(l.points) // the coder stores what it writes, and clones share the list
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

// left returns how long p stays locked.
func (l *lock) left(p lockedPoint) time.Duration {
	days := uint64(l.days)
	if !p.daily {
		days = min(days, hourlyDays)
	}
	return time.Duration(max(p.since+days*lockDay, l.clock)-l.clock) * time.Second
}

// leftOf returns how long the point with a number stays locked; 0: it is not.
func (l *lock) leftOf(number uint64) (left time.Duration) {
	for _, p := range l.points {
		if p.number == number {
			left = max(left, l.left(p))
		}
	}
	return left
}

// anew returns the lock with the full time left for each point: what is written beside Raft then does not change with each Tick.
func (l *lock) anew() lock {
	out := lock{days: l.days}
	for _, p := range l.points {
		out.points = append(out.points, lockedPoint{number: p.number, daily: p.daily})
	}
	return out
}

// advanceLock frees the points whose time is over, and locks the head if this hour of the lock has no point yet.
func (s *State) advanceLock(g *group, storedBytes uint64) {
	l := &g.lock
	points := slices.DeleteFunc(slices.Clone(l.points), func(p lockedPoint) bool { return l.left(p) == 0 })
	hasHour := slices.ContainsFunc(points, func(p lockedPoint) bool { return p.since/lockHour == l.clock/lockHour })
	hasDay := slices.ContainsFunc(points, func(p lockedPoint) bool { return p.daily && p.since/lockDay == l.clock/lockDay })
	if head, ok := g.tree.Max(); ok && !hasHour && g.usable(head) {
		points = append(points, lockedPoint{number: head.number(), since: l.clock, daily: !hasDay, storedBytes: storedBytes})
	}
	if !slices.Equal(points, l.points) {
		s.described++
		l.points = points
	}
}

// usable reports whether a point has a volume whose first sync is complete. The others do not wait for one that was added later.
func (ps *Points) usable(p stored) bool {
	c, err := chain.DecodeCommit([]byte(ps.whole(p)))
	return err == nil && slices.ContainsFunc(c.Volumes, func(v chain.VolumeState) bool { return !v.Partial })
}

// SetLock sets the lock of a group, and with it the quota, without which a locked group could fill the disk of all. The days count for the
// points that are locked already too.
type SetLock struct {
	Group   ident.GroupID
	Days    uint32 // 0: no lock
	Quota   uint64 // bytes
	Shorten bool   // Days may be fewer than they are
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
	if g.lock.days = m.Days; m.Days == 0 {
		g.lock = lock{}
		return Result{}
	}
	s.advanceLock(g, 0)
	return Result{}
}

// Tick moves the clocks of locks by time that the leader has measured, on a clock that nobody sets.
type Tick struct {
	Seconds uint32
	Groups  []TickGroup
}

// TickGroup is a group that was locked for all the time of a Tick.
type TickGroup struct {
	Group  ident.GroupID
	Stored uint64 // bytes, on the node that has most; 0: not known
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
		if g := s.groups[t.Group]; g != nil && g.lock.days > 0 {
			g.lock.clock += uint64(m.Seconds)
			s.advanceLock(g, t.Stored)
		}
	}
	return Result{}
}

// LockedFor returns how long a point stays locked at least; 0: it is not.
func (ps *Points) LockedFor(number uint64) time.Duration { return ps.lock.leftOf(number) }

// Locked returns the numbers of the locked points, ascending.
func (ps *Points) Locked() (numbers []uint64) {
	for _, p := range ps.lock.points {
		numbers = append(numbers, p.number)
	}
	return slices.Compact(numbers)
}

// Growth returns by how many bytes a day a locked group, which has so many now, has grown during the last day. ok is false until an hour
// of it is known.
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

// protected returns the numbers of the points of a group that no rule deletes, beside named ones and the head: pinned and locked ones.
func (s *State) protected(g *group) map[uint64]bool {
	out := cloneMap(s.pinned(g.id))
	for _, p := range g.lock.points {
		out[p.number] = true
	}
	return out
}
