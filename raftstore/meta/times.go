package meta

import (
	"encoding/binary"
	"slices"
	"sort"
	"time"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/replicate/rpc"
)

const (
	// clockSlack is how far the leader's clock must be behind a group's head before the times of
	// the points go backwards.
	clockSlack = int64(time.Minute)
	// shiftSlack is the error allowed in a point's time, so that many points can share one shift.
	shiftSlack = int64(rpc.ClockTolerance)
	// earlySlack is how much too early a point may appear whose time is corrected.
	earlySlack = int64(100 * time.Millisecond)
)

// ShiftedCommit is a Commit with a correction for the gateway's clock. The point's time is the
// commit's time plus Shift nanoseconds.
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

// ShiftFor returns the Shift for a group's next commit, or 0 if a plain Commit is enough. sealed is
// the time in the commit, sent is the gateway's clock when it sent the commit (0 if unknown), and
// now is the leader's clock. All are Unix nanoseconds.
//
// Whatever the gateway claims, the point's time lies between the head's time and now. A gateway
// therefore cannot create points in a future hour, or repeat a past one. Only the leader's clock
// can move time backwards, so that a clock that was once ahead has no lasting effect.
func (s *State) ShiftFor(id ident.GroupID, sealed, sent, now int64) int64 {
	g := s.groups[id]
	if g == nil || s.Level() == 0 {
		return 0
	}

	// The difference of the clocks includes the delay of the link. That can only make the point
	// appear later, so that no time selects content that was written after it.
	want, earliest := sealed, sealed-shiftSlack
	if sent != 0 && !within(sent, now, shiftSlack) {
		want += now - sent
		earliest = want - earlySlack
	}

	// An epoch that would precede the head was sealed before the difference changed.
	floor, previous := g.headTime, g.shiftOf(g.numbers)
	if sent != 0 && want < floor && sealed+previous >= floor {
		want = sealed + previous
	}
	if want > now || want < floor {
		want, earliest = now, now-shiftSlack
	}
	if floor > now+clockSlack {
		floor = 0
	}

	want = max(want, floor)
	latest := min(want+shiftSlack, max(now+shiftSlack, floor))
	for _, by := range []int64{0, previous} {
		if at := sealed + by; at >= max(floor, earliest) && at <= latest {
			return by
		}
	}

	return want - sealed
}

func within(a, b, slack int64) bool { return a >= b-slack && a <= b+slack }

// shift is the Shift of all points from a given number up to the next shift. Packs contain only the
// gateway's times, so a RecoveryInput needs the shifts to restore each point's time.
type shift struct {
	from uint64
	by   int64
}

func (s *shift) code(c *coder) {
	c.uvarint(&s.from)
	c.varint(&s.by)
}

// shiftIndex returns the index of the shift that applies to a point, or -1 if there is none.
func (ps *Points) shiftIndex(number uint64) int {
	return sort.Search(len(ps.shifts), func(i int) bool { return ps.shifts[i].from > number }) - 1
}

func (ps *Points) shiftOf(number uint64) int64 {
	if i := ps.shiftIndex(number); i >= 0 {
		return ps.shifts[i].by
	}
	return 0
}

// GatewayTime converts the time of the point with the given number to the gateway's clock. For a
// point that is not kept, the shift may have been dropped, and that of an earlier point applies.
func (ps *Points) GatewayTime(number uint64, at int64) int64 { return at - ps.shiftOf(number) }

// ClockErrors returns, for each gateway, how far its clock was ahead of the leader's when it
// committed its newest point.
func (s *State) ClockErrors() map[string]time.Duration {
	ahead, newest := map[string]time.Duration{}, map[string]int64{}
	for _, g := range s.groups {
		if g.headTime > newest[g.gatewayName] {
			ahead[g.gatewayName], newest[g.gatewayName] = -time.Duration(g.shiftOf(g.numbers)), g.headTime
		}
	}
	return ahead
}

// dropShifts removes the shifts that no longer apply to any point. To amortize the cost, it does
// nothing until shifts far outnumber points.
func (ps *Points) dropShifts() {
	if len(ps.shifts) <= 2*ps.tree.Len() {
		return
	}
	var used []shift
	for p := range ps.tree.All() {
		if i := ps.shiftIndex(p.number()); i >= 0 {
			used = append(used, ps.shifts[i])
		}
	}
	ps.shifts = slices.Compact(used)
}

// nextTime returns the time of a group's next point, given the time sealed in its commit.
func (s *State) nextTime(g *group, sealed int64) int64 {
	at := sealed + g.shiftOf(g.numbers+1)
	if s.Level() > 0 && at < g.headTime-clockSlack {
		return at
	}
	return max(at, g.headTime+1)
}

// Oldest returns the time of the oldest kept unnamed point, which shows how far back the retention
// rule reaches. If all points are named, it returns the head's time. The result is in Unix
// nanoseconds, or 0 if there is no point.
func (ps *Points) Oldest() int64 {
	for p := range ps.tree.All() {
		if !p.hidden && ps.names[p.number()] == "" && !ps.IsAssembled(p.number()) {
			return ps.unpack(p).time
		}
	}
	return ps.headTime
}

// FirstWrite bounds the time at which the first write after the previous point arrived. The times
// are Unix nanoseconds by the cluster's clock, and 0 if they are unknown. A FirstWrite is no part
// of the State. It accompanies the commit in the extensions of the Raft entry, which earlier builds
// store and ignore.
type FirstWrite struct {
	NotBefore int64
	NotAfter  int64
}

// The first byte and the length of an encoded FirstWrite.
const (
	firstWriteTag   = 1
	firstWriteBytes = 17
)

// Encode returns the extensions of a commit's Raft entry, which are nil if nothing is known.
func (w FirstWrite) Encode() []byte {
	if w == (FirstWrite{}) {
		return nil
	}
	b := binary.LittleEndian.AppendUint64([]byte{firstWriteTag}, uint64(w.NotBefore))
	return binary.LittleEndian.AppendUint64(b, uint64(w.NotAfter))
}

// DecodeFirstWrite is the inverse of Encode. Any other input gives the zero value.
func DecodeFirstWrite(b []byte) FirstWrite {
	if len(b) != firstWriteBytes || b[0] != firstWriteTag {
		return FirstWrite{}
	}
	return FirstWrite{
		NotBefore: int64(binary.LittleEndian.Uint64(b[1:])),
		NotAfter:  int64(binary.LittleEndian.Uint64(b[9:])),
	}
}
