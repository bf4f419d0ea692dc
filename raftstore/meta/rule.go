package meta

import (
	"slices"
	"time"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/replicate/chain"
	"github.com/weirstor/weir/replicate/rpc"
)

// Rule is the retention rule for a group's unnamed points. It keeps the Last newest points. For
// each calendar unit, it also keeps the newest point in each of that many most recent periods that
// have points. Periods are in UTC, and weeks start on Monday. A point is kept if any part of the
// rule keeps it. The zero Rule keeps everything.
type Rule struct {
	Last, Hourly, Daily, Weekly, Monthly, Yearly uint32
	Minutely                                     uint32
}

// ToRule converts a rule from its protobuf form.
func ToRule(m *rpc.RetentionRule) Rule {
	return Rule{
		Last:     m.GetLast(),
		Minutely: m.GetMinutely(),
		Hourly:   m.GetHourly(),
		Daily:    m.GetDaily(),
		Weekly:   m.GetWeekly(),
		Monthly:  m.GetMonthly(),
		Yearly:   m.GetYearly(),
	}
}

// IsZero reports whether the rule keeps everything.
func (r Rule) IsZero() bool { return r == Rule{} }

// calendar reports whether the rule depends on the times of points.
func (r Rule) calendar() bool { return r.Minutely|r.Hourly|r.Daily|r.Weekly|r.Monthly|r.Yearly != 0 }

func (r *Rule) code(c *coder) {
	for _, n := range []*uint32{&r.Last, &r.Hourly, &r.Daily, &r.Weekly, &r.Monthly, &r.Yearly} {
		c.uint32(n)
	}
}

func (r *Rule) codeWithMinutes(c *coder) {
	r.code(c)
	c.uint32(&r.Minutely)
}

// SetMinuteRule is SetRule for a rule with minutes.
type SetMinuteRule struct{ SetRule }

func (*SetMinuteRule) Kind() Kind { return KindSetMinuteRule }

func (m *SetMinuteRule) code(c *coder) {
	c.fixed(m.Group.UUID[:])
	m.Rule.codeWithMinutes(c)
}

// SetRule replaces the retention rule of a group. Its encoding has no minutes: see SetMinuteRule.
type SetRule struct {
	Group ident.GroupID
	Rule  Rule
}

func (*SetRule) Kind() Kind { return KindSetRule }

func (m *SetRule) code(c *coder) {
	c.fixed(m.Group.UUID[:])
	m.Rule.code(c)
}

func (m *SetRule) apply(s *State, _ uint64) Result {
	g, err := s.group(m.Group)
	if err != nil {
		return Result{Err: err}
	}
	if m.Rule.calendar() && m.Rule.Last == 0 {
		return refuse(rpc.ErrBadRequest, "a rule with minutes, hours, days, weeks, months or years must keep at least the last point")
	}
	s.setOwnRule(g, m.Rule)
	return Result{}
}

func (s *State) setRule(g *group, r Rule) {
	s.metadataVersion++
	g.keepLast, g.origin = r.Last, RuleGiven
	g.journal = 0
	delete(s.rules, g.id)
	if r.calendar() {
		s.rules[g.id] = r
	}
}

// RuleOf returns the retention rule of a group.
func (s *State) RuleOf(id ident.GroupID) Rule {
	if r, ok := s.rules[id]; ok {
		return r
	}
	if g := s.groups[id]; g != nil {
		return Rule{Last: g.keepLast}
	}
	return Rule{}
}

// bucket maps a time to the number of its calendar period, such as its hour or day.
type bucket func(t time.Time) int

func minuteOf(t time.Time) int { return int(t.Unix() / 60) }
func hourOf(t time.Time) int   { return int(t.Unix() / 3600) }
func dayOf(t time.Time) int    { return int(t.Unix() / 86400) }
func weekOf(t time.Time) int   { return int((t.Unix()/86400 + 3) / 7) } // 1970-01-01 was a Thursday
func monthOf(t time.Time) int  { return t.Year()*12 + int(t.Month()) }
func yearOf(t time.Time) int   { return t.Year() }

// periods evaluates one calendar unit of a rule while the points are visited from newest to oldest.
type periods struct {
	left  uint32
	of    bucket
	last  int // period of the previously kept point
	begun bool
}

// keeps reports whether a point with time t is kept as the newest in its period. A period that
// occurs twice because the clock went back counts twice, so that the later points do not displace
// the earlier ones.
func (s *periods) keeps(t time.Time) bool {
	if s.left == 0 {
		return false
	}
	b := s.of(t)
	if s.begun && b == s.last {
		return false
	}
	s.left, s.last, s.begun = s.left-1, b, true
	return true
}

// retentionFilter decides for each point in turn, newest first, whether a rule keeps it.
type retentionFilter struct {
	last  uint32
	parts [6]periods
}

func (r Rule) filter() *retentionFilter {
	return &retentionFilter{
		last: r.Last,
		parts: [6]periods{
			{left: r.Minutely, of: minuteOf}, {left: r.Hourly, of: hourOf}, {left: r.Daily, of: dayOf}, {left: r.Weekly, of: weekOf},
			{left: r.Monthly, of: monthOf}, {left: r.Yearly, of: yearOf},
		},
	}
}

func (k *retentionFilter) keeps(at int64) bool {
	keep := k.last > 0
	if keep {
		k.last--
	}
	t := time.Unix(0, at).UTC()
	for i := range k.parts {
		if k.parts[i].keeps(t) {
			keep = true
		}
	}
	return keep
}

// sealedAt returns the time at which the gateway sealed a point, on the gateway's clock. Retention
// uses it because, before the first Upgrade, the stored times of points only increase: after a
// clock that was ahead, all later points fall into the same hour until real time catches up.
func (ps *Points) sealedAt(s packedPoint) int64 {
	p := ps.unpack(s)
	const builds = 1 + 16 + 16 // offset of the byte that is 1 if the commit builds on a point
	if len(p.commit) > builds && p.commit[builds] == 1 {
		if at, ok := commitTime(p.commit); ok {
			return at
		}
	}
	if c, err := chain.DecodeCommit([]byte(ps.fullCommit(s))); err == nil {
		return c.Time
	}
	return p.time
}

// countsForRule reports whether p is one of the points among which a Rule chooses.
func (ps *Points) countsForRule(p packedPoint) bool {
	n := p.number()
	return !p.hidden && ps.names[n] == "" && !ps.isStaged(n) && !ps.IsAssembled(n)
}

// excessByCalendar implements ExcessBy for a rule with calendar units. It returns the oldest points
// that the rule does not keep.
func (ps *Points) excessByCalendar(r Rule, limit int, pinned func(number uint64) bool) []uint64 {
	var drop []uint64 // newest first
	k := r.filter()
	head, _ := ps.tree.Back()
	for p := range ps.tree.Backward() {
		n := p.number()
		if !ps.countsForRule(p) {
			continue
		}
		if !k.keeps(ps.sealedAt(p)+ps.shiftOf(n)) && n != head.number() && !pinned(n) {
			drop = append(drop, n)
		}
	}

	slices.Reverse(drop)
	return drop[:min(len(drop), limit)]
}

// Excess returns the numbers of up to limit unnamed points that the group's retention rule does not
// keep, oldest first. It omits the head, pinned and locked points, and points for which inUse is
// true.
func (s *State) Excess(id ident.GroupID, limit int, inUse func(number uint64) bool) []uint64 {
	return s.ExcessBy(id, s.RuleOf(id), limit, inUse)
}

// ExcessBy is like Excess, but uses r instead of the group's rule.
func (s *State) ExcessBy(id ident.GroupID, r Rule, limit int, inUse func(number uint64) bool) []uint64 {
	g := s.groups[id]
	if g == nil || r.IsZero() {
		return nil
	}

	pins := s.protected(g)
	pinned := func(number uint64) bool { return pins[number] || inUse(number) }
	drop := slices.DeleteFunc(slices.Concat(g.unnamedStaged(), g.expiredAssembled()), func(number uint64) bool { return number == g.numbers || pinned(number) })
	if r.calendar() {
		drop = append(drop, g.excessByCalendar(r, limit, pinned)...)
	} else {
		drop = append(drop, g.excessByCount(int(r.Last), limit, pinned)...)
	}

	slices.Sort(drop)
	return drop[:min(len(drop), limit)]
}

// excessByCount implements ExcessBy for a rule that only keeps a number of the newest points.
func (ps *Points) excessByCount(last, limit int, pinned func(number uint64) bool) []uint64 {
	head, _ := ps.tree.Back()
	over := ps.tree.Len() - ps.hidden - len(ps.names) - len(ps.unnamedStaged()) - len(ps.unnamedAssembled()) - last
	var l []uint64
	for p := range ps.tree.All() {
		if over <= 0 || len(l) == limit {
			break
		}
		if !ps.countsForRule(p) {
			continue
		}
		over--
		if n := p.number(); n != head.number() && !pinned(n) {
			l = append(l, n)
		}
	}

	return l
}
