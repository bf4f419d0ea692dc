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
func (s *State) Check(term uint64, commit *chain.Commit) (Entry, bool, error) {
	if err := s.CheckTerm(commit.Group, term); err != nil {
		return Entry{}, false, err
	}

	group := s.groups[commit.Group]

	// A point with the same position is a repetition of this commit, or else the history has
	// forked.
	if found, ok := group.find(ident.Point{Timeline: commit.Timeline, End: commit.End}); ok {
		e := group.entry(found)
		if p := commit.Point(); e.Point != p {
			return Entry{}, false, fmt.Errorf("%w: %s, committed is %s", rpc.ErrFork, p, e.Point)
		}
		return e, true, nil
	}

	// A new point must continue the head, and cannot return to an earlier timeline.
	if commit.Previous != group.head {
		return Entry{}, false, fmt.Errorf("%w: it builds on %s, head is %s",
			rpc.ErrNotHead, commit.Previous, group.head)
	}
	if i := group.timeline(commit.Timeline); i >= 0 && i != len(group.timelines)-1 {
		return Entry{}, false, fmt.Errorf("%w: the group has left timeline %s", rpc.ErrFork, commit.Timeline)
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

// makePoint validates commit and, if it is acceptable, makes it the group's head. whole is the
// canonical encoding of commit.
func (m *Commit) makePoint(state *State, commit *chain.Commit, whole []byte, timeShift int64) Result {
	if commit.Group != m.Group {
		return refuse(rpc.ErrBadRequest, "commit of group %s: it is of another group", m.Group)
	}

	// The State may have changed since the leader's check. Every refusal precedes the first change,
	// so a refused commit leaves no trace.
	entry, repeat, err := state.Check(m.Term, commit)
	if err != nil || repeat {
		return Result{Err: err, Point: entry, Repeat: repeat}
	}

	group := state.groups[m.Group]
	if err := m.acknowledged(state, commit.Packs); err != nil {
		return Result{Err: err}
	}

	state.Packs.reference(commit.Packs)
	if commit.Name != "" {
		state.metadataVersion++
	}

	// A correction of the time applies to all later points, so only a change of it is stored.
	if timeShift != group.shiftOf(group.numbers) {
		state.metadataVersion++
		group.dropShifts()
		group.shifts = append(group.shifts, shift{from: group.numbers + 1, by: timeShift})
	}

	entry = group.append(commit, string(whole), state.nextTime(group, commit.Time))

	// The first point is locked at once, so that a new group is not exposed until the next Tick.
	if state.minimum.days > 0 && len(group.lock.points) == 0 {
		state.advanceLock(group, 0)
	}
	return Result{Point: entry, Commit: commit}
}

// Limits that keep a group's record in a snapshot below maxRecordBytes, beyond which no node could
// restart. Only the leader checks them, because earlier builds apply commands without them.
const (
	namesMax     = 1 << 17
	timelinesMax = 1 << 17
)

// CheckLimits returns rpc.ErrAtLimit if the group cannot have a further point with this name, which
// may be empty, on this timeline.
func (ps *Points) CheckLimits(name string, timeline ident.Timeline) error {
	if name != "" && len(ps.names) >= namesMax {
		return fmt.Errorf("%w: a group has at most %d snapshots; delete some", rpc.ErrAtLimit, namesMax)
	}
	if len(ps.timelines) >= timelinesMax && ps.timeline(timeline) < 0 {
		return fmt.Errorf("%w: a group has at most %d timelines; move its volumes to a new group",
			rpc.ErrAtLimit, timelinesMax)
	}
	return nil
}
