package meta

import (
	"cmp"
	"slices"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/replicate/rpc"
)

// minimumHourlyDays is the longest time for which the minimum retention keeps a point of every
// hour. With only daily points, an attack on a Friday night that is noticed on Monday would cost
// Friday's work.
const minimumHourlyDays = 7

// minimumRetention is the lock that every group has, in addition to its own. It needs no quota, and
// does not protect the names of points.
type minimumRetention struct {
	version uint64 // counts the changes, so that a recovery can choose the newest value
	days    uint32
}

func (m *minimumRetention) code(c *coder) {
	c.uvarint(&m.version)
	c.uint32(&m.days)
}

// MinimumDays returns the minimum retention of all groups, or 0 if there is none.
func (s *State) MinimumDays() uint32 { return s.minimum.days }

// AwaitsMinimum reports whether the cluster should get the default minimum retention. That needs a
// cluster in which nobody has chosen a value, and which has not yet worked for other computers
// without one: it is new, a recovery has lost all its metadata, or it was private until now.
func (s *State) AwaitsMinimum(wasPrivate bool) bool {
	isUsed := len(s.deleted) > 0
	for _, g := range s.groups {
		isUsed = isUsed || !g.gateway.IsZero()
	}
	return s.minimum.version == 0 && (wasPrivate || !isUsed)
}

// PredatesMinimum reports whether a release before 0.9.0 has used the cluster, and no later one has.
// Those give a cluster its leaf key with the first group.
func (s *State) PredatesMinimum() bool {
	return s.minimum.version == 0 && s.leafKey.IsZero() && !s.AwaitsMinimum(false)
}

// SetMinimumRetention sets the minimum retention of all present and future groups. A longer one
// also locks points of the past days.
type SetMinimumRetention struct {
	Days    uint32 // 0 turns it off
	Shorten bool   // allow Days to be less than the current value
}

func (*SetMinimumRetention) Kind() Kind { return KindSetMinimumRetention }

func (m *SetMinimumRetention) code(c *coder) {
	c.uint32(&m.Days)
	c.flag(&m.Shorten)
}

func (m *SetMinimumRetention) apply(s *State, _ uint64) Result {
	before := s.minimum.days
	switch {
	case m.Days > MaxLockDays:
		return refuse(rpc.ErrBadRequest, "a minimum retention of %d days, at most %d", m.Days, MaxLockDays)
	case m.Days < before && !m.Shorten:
		return refuse(rpc.ErrInUse, "the minimum retention is %d days, which is longer", before)
	}

	s.metadataVersion++
	s.minimum = minimumRetention{s.minimum.version + 1, m.Days}

	for _, g := range s.groups {
		g.lock.setDays(g.lock.days, m.Days)
		s.advanceLock(g, 0)
		if m.Days > before {
			g.lockPast(Rule{Daily: m.Days + 1}, 0, lockedPoint{since: g.lock.clock, daily: true}) // today counts as a day
		}
	}

	return Result{}
}

// lockPast locks the usable points that a rule selects among those from number first on. They get
// the terms of like.
func (ps *Points) lockPast(r Rule, first uint64, like lockedPoint) {
	points, filter := slices.Clone(ps.lock.points), r.filter()
	for p := range ps.tree.Backward() {
		if like.number = p.number(); like.number < first {
			break
		}
		if !p.hidden && filter.keeps(ps.unpack(p).time) && ps.usable(p) && !slices.Contains(points, like) {
			points = append(points, like)
		}
	}

	slices.SortStableFunc(points, func(a, b lockedPoint) int { return cmp.Compare(a.number, b.number) })
	ps.lock.points = points
}

// recoverMinimum gives s and its groups the newest minimum retention among states.
func (s *State) recoverMinimum(states []*State) {
	for _, other := range states {
		if other.minimum.version > s.minimum.version {
			s.minimum = other.minimum
		}
	}
	for _, g := range s.groups {
		g.lock.setDays(g.lock.days, s.minimum.days)
		if s.minimum.days > 0 && len(g.lock.points) == 0 { // the group's own metadata is lost or outdated
			g.lockPast(Rule{Daily: s.minimum.days + 1}, 0, lockedPoint{daily: true})
		}
	}
}

// WithinMinimum reports whether a point lies in the period of the minimum retention. That period
// begins with the oldest locked point, so it depends on no wall clock.
func (ps *Points) WithinMinimum(number uint64) bool {
	return ps.lock.minimum > 0 && len(ps.lock.points) > 0 && number >= ps.lock.points[0].number
}

// OlderThanMinimum returns a number up to which all points are known to be older than the minimum
// retention, or 0. Unlike WithinMinimum, it also protects the time before a group's first lock. It
// is as exact as the locks are frequent, that is to an hour, or to a day for a long period.
func (ps *Points) OlderThanMinimum() (number uint64) {
	interval := uint64(lockHour)
	if ps.lock.minimum > minimumHourlyDays {
		interval = lockDay
	}

	period := uint64(ps.lock.minimum) * lockDay
	for _, p := range ps.lock.points {
		if p.since+period <= ps.lock.clock+interval {
			number = p.number
		}
	}

	return number
}

// MinimumOnly reports whether the minimum retention is the group's only lock.
func (ps *Points) MinimumOnly() bool { return ps.lock.minimum > 0 && ps.lock.days == 0 }

// Undercuts reports whether next keeps less than the group's present rule, and does not reach as
// far back as the minimum retention.
func (s *State) Undercuts(id ident.GroupID, next Rule) bool {
	if next.IsZero() || next.reach() >= int64(s.minimum.days) {
		return false
	}
	r := s.RuleOf(id)
	return r.IsZero() || next.Last < r.Last || next.Minutely < r.Minutely || next.Hourly < r.Hourly || next.Daily < r.Daily ||
		next.Weekly < r.Weekly || next.Monthly < r.Monthly || next.Yearly < r.Yearly
}

// reach returns roughly how many days a rule covers. The current week, month or year does not
// count, because it may just have begun.
func (r Rule) reach() int64 {
	return max(int64(r.Hourly/24), int64(r.Daily), (int64(r.Weekly)-1)*7, (int64(r.Monthly)-1)*30, (int64(r.Yearly)-1)*365)
}

// ForceDeletePoints is DeletePoints that overrides the minimum retention, but not a group's own
// lock. With it, root on a node can free a store that a gateway has filled.
type ForceDeletePoints struct{ DeletePoints }

func (*ForceDeletePoints) Kind() Kind { return KindForceDeletePoints }

func (m *ForceDeletePoints) apply(s *State, _ uint64) Result { return m.delete(s, true) }
