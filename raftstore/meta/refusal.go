package meta

import "github.com/weirstor/weir/intercept/ident"

// Refusal is a gateway's attempt to delete points that the minimum retention keeps.
type Refusal struct {
	Gateway string
	Action  string // such as "purge the group"
	Time    int64  // Unix nanoseconds, by the leader's clock
}

func (r *Refusal) code(c *coder) {
	c.text(&r.Gateway, MaxTextBytes)
	c.text(&r.Action, MaxTextBytes)
	c.varint(&r.Time)
}

func (l *lock) codeRefusal(c *coder) {
	l.refusal.code(c)
	c.uvarint(&l.refusedAt)
}

// Refusal returns the group's latest Refusal, if that is less than a day old.
func (ps *Points) Refusal() (Refusal, bool) {
	l := &ps.lock
	return l.refusal, l.refusal != Refusal{} && l.clock < l.refusedAt+lockDay
}

// beforeRefusal selects the points among which the last good state before an attack most likely is.
var beforeRefusal = Rule{Last: 30, Minutely: 60}

// RecordRefusal stores a Refusal, so that every node reports it. The first one after a quiet day
// also locks the newest points, before the retention rule replaces them with later ones. They
// expire with the newest locked point, so a refusal never postpones a purge.
type RecordRefusal struct {
	Group ident.GroupID
	Refusal
}

func (*RecordRefusal) Kind() Kind { return KindRecordRefusal }

func (m *RecordRefusal) code(c *coder) {
	c.fixed(m.Group.UUID[:])
	m.Refusal.code(c)
}

func (m *RecordRefusal) apply(s *State, _ uint64) Result {
	g, err := s.group(m.Group)
	if err != nil || s.minimum.days == 0 {
		return Result{Err: err}
	}
	l := &g.lock
	if _, repeated := g.Refusal(); !repeated && len(l.points) > 0 {
		s.metadataVersion++
		g.lockPast(beforeRefusal, l.points[0].number, lockedPoint{since: l.points[len(l.points)-1].since})
	}
	l.refusal, l.refusedAt = m.Refusal, l.clock
	return Result{}
}
