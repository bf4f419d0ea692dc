package meta

import (
	"fmt"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/replicate/chain"
	"github.com/weirstor/weir/replicate/rpc"
)

// Check validates a commit as Apply would now, except for its acknowledgements, so that the leader
// can answer before it transfers any data. If the point already exists, Check returns its Entry and
// true.
func (s *State) Check(term uint64, c *chain.Commit) (Entry, bool, error) {
	if err := s.CheckTerm(c.Group, term); err != nil {
		return Entry{}, false, err
	}

	g := s.groups[c.Group]
	if found, ok := g.find(ident.Point{Timeline: c.Timeline, End: c.End}); ok {
		e := g.entry(found)
		if p := c.Point(); e.Point != p {
			return Entry{}, false, fmt.Errorf("%w: %s, committed is %s", rpc.ErrFork, p, e.Point)
		}
		return e, true, nil
	}

	if c.Previous != g.head {
		return Entry{}, false, fmt.Errorf("%w: it builds on %s, head is %s", rpc.ErrNotHead, c.Previous, g.head)
	}
	if i := g.timeline(c.Timeline); i >= 0 && i != len(g.timelines)-1 {
		return Entry{}, false, fmt.Errorf("%w: the group has left timeline %s", rpc.ErrFork, c.Timeline)
	}
	return Entry{}, false, nil
}

func (m *Commit) apply(s *State, _ uint64) Result { return m.applyShifted(s, 0) }

func (m *Commit) applyShifted(s *State, by int64) Result {
	c, err := chain.DecodeCommit(m.Data)
	if err != nil {
		return refuse(rpc.ErrBadRequest, "commit of group %s: %v", m.Group, err)
	}
	return m.makePoint(s, c, m.Data, by)
}

// makePoint validates c and, if it is acceptable, makes it the group's head. whole is the canonical
// encoding of c.
func (m *Commit) makePoint(s *State, c *chain.Commit, whole []byte, by int64) Result {
	if c.Group != m.Group {
		return refuse(rpc.ErrBadRequest, "commit of group %s: it is of another group", m.Group)
	}

	e, repeat, err := s.Check(m.Term, c)
	if err != nil || repeat {
		return Result{Err: err, Point: e, Repeat: repeat}
	}

	g := s.groups[m.Group]
	if err := m.acknowledged(s, c.Packs); err != nil {
		return Result{Err: err}
	}

	s.Packs.reference(c.Packs)
	if c.Name != "" {
		s.metadataVersion++
	}

	if by != g.shiftOf(g.numbers) {
		s.metadataVersion++
		g.dropShifts()
		g.shifts = append(g.shifts, shift{from: g.numbers + 1, by: by})
	}

	e = g.append(c, string(whole), s.nextTime(g, c.Time))
	if s.minimum.days > 0 && len(g.lock.points) == 0 { // a new group is not exposed until the next Tick
		s.advanceLock(g, 0)
	}
	return Result{Point: e, Commit: c}
}

// Limits that keep a group's record in a snapshot below maxRecordBytes, beyond which no node could
// restart. Only the leader checks them, because earlier builds apply commands without them.
const (
	namesMax     = 1 << 17
	timelinesMax = 1 << 17
)

// CheckLimits returns rpc.ErrFull if the group cannot have a further point with this name, which
// may be empty, on this timeline.
func (ps *Points) CheckLimits(name string, timeline ident.Timeline) error {
	if name != "" && len(ps.names) >= namesMax {
		return fmt.Errorf("%w: a group has at most %d snapshots; delete some", rpc.ErrFull, namesMax)
	}
	if len(ps.timelines) >= timelinesMax && ps.timeline(timeline) < 0 {
		return fmt.Errorf("%w: a group has at most %d timelines; move its volumes to a new group", rpc.ErrFull, timelinesMax)
	}
	return nil
}
