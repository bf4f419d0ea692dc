package meta

import (
	"slices"
	"sort"
	"time"

	"github.com/weirstor/weir/intercept/ident"
)

const (
	// clockSlack is how far two clocks may differ before one of them counts as wrong.
	clockSlack = int64(time.Minute)
	// shiftSlack is how far a point's time may be from the best guess, so that one shift serves many points.
	shiftSlack = int64(2 * time.Second)
)

// ShiftedCommit is a Commit whose time, which is of the gateway's clock, is not believed: the point's time is Shift nanoseconds later.
type ShiftedCommit struct {
	Commit
	Shift int64
}

func (*ShiftedCommit) Kind() Kind { return KindShiftedCommit }

func (m *ShiftedCommit) code(c *coder) {
	m.Commit.code(c)
	c.varint(&m.Shift)
}

func (m *ShiftedCommit) apply(s *State, _ uint64) Result { return m.applyShifted(s, m.Shift) }

// ShiftFor returns the Shift of the next commit of a group; 0: a plain Commit will do. sealed is the time in the commit, sent the gateway's
// clock when it sent it (0: not told), now the leader's clock, all in Unix nanoseconds.
//
// Whatever the gateway says, the point's time lies between that of the head and now: it can make no hour that has not passed, and none twice.
// Only the leader's clock leads back, so that one which was ahead once leaves no lasting mark.
func (s *State) ShiftFor(id ident.GroupID, sealed, sent, now int64) int64 {
	g := s.groups[id]
	if g == nil || s.Level() == 0 {
		return 0
	}
	want, floor := sealed, g.headTime
	if sent != 0 && !within(sent, now, clockSlack) {
		want += now - sent
	}
	if want > now || want < floor {
		want = now
	}
	if floor > now+clockSlack {
		floor = 0
	}
	want = max(want, floor)
	for _, by := range []int64{0, g.shiftOf(g.numbers)} {
		if at := sealed + by; at >= floor && within(at, want, shiftSlack) && at <= max(now+shiftSlack, floor) {
			return by
		}
	}
	return want - sealed
}

func within(a, b, slack int64) bool { return a >= b-slack && a <= b+slack }

// shift is the Shift of the points from a number on, up to the next shift. Packs have only the gateway's times: with the shifts a Remnant
// gives each point the time that it had.
type shift struct {
	from uint64
	by   int64
}

func (s *shift) code(c *coder) {
	c.uvarint(&s.from)
	c.varint(&s.by)
}

// shiftIndex returns the position of the shift that counts for a point; -1: none does.
func (ps *Points) shiftIndex(number uint64) int {
	return sort.Search(len(ps.shifts), func(i int) bool { return ps.shifts[i].from > number }) - 1
}

func (ps *Points) shiftOf(number uint64) int64 {
	if i := ps.shiftIndex(number); i >= 0 {
		return ps.shifts[i].by
	}
	return 0
}

// dropShifts forgets the shifts that count for no point any more. It waits until they outnumber the points by far, so that it costs little for each.
func (ps *Points) dropShifts() {
	if len(ps.shifts) <= 2*ps.tree.Len() {
		return
	}
	var used []shift
	ps.tree.Scan(func(p stored) bool {
		if i := ps.shiftIndex(p.number()); i >= 0 {
			used = append(used, ps.shifts[i])
		}
		return true
	})
	ps.shifts = slices.Compact(used)
}

// nextTime returns the time of the next point of a group, whose commit says sealed.
func (s *State) nextTime(g *group, sealed int64) int64 {
	at := sealed + g.shiftOf(g.numbers+1)
	if s.Level() > 0 && at < g.headTime-clockSlack {
		return at
	}
	return max(at, g.headTime+1)
}

// Oldest returns the time of the oldest kept point that has no name, or of the head if all have one: from there on the
// rule has kept points. Unix nanoseconds; 0: there is no point.
func (ps *Points) Oldest() int64 {
	at := ps.headTime
	ps.tree.Scan(func(p stored) bool {
		if p.hidden || ps.names[p.number()] != "" {
			return true
		}
		start := ps.unpack(p)
		at = start.time
		return false
	})
	return at
}
