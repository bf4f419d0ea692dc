package journal

import (
	"cmp"
	"slices"
	"time"

	"github.com/weirstor/weir/classify"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/raftstore/replica/internal/store"
)

// Query selects a point of a group's journal.
type Query struct {
	Time    int64    // the point is not after this time, in Unix nanoseconds
	Above   uint64   // its number is higher
	Exclude []uint64 // its number is none of these
	Dated   bool     // the caller needs the point's GatewayTime too
}

// Point is a point that the node can assemble, or that it stores as a base.
type Point struct {
	Number uint64 // 0 if there is no such point
	Time   int64

	// The commits that an assembly replays, and the bytes that they change.
	Commits int
	Bytes   int64
}

// segmentOf returns the segment that would have the record of a point, or nil.
func segmentOf(segments []*segment, number uint64) *segment {
	for _, seg := range slices.Backward(segments) {
		if seg.base < number {
			return seg
		}
	}
	return nil
}

// Find returns the newest point that matches q, and the points after it and up to q.Time that were
// deleted by request. It reads only the segments that it needs.
func (j *Journal) Find(id ident.GroupID, q Query) (found Point, deleted []uint64, err error) {
	j.Flush()

	for _, seg := range slices.Backward(j.segments(id)) {
		if seg.first > q.Time {
			continue
		}

		records, err := j.readRecords(seg)
		if err != nil {
			return Point{}, nil, err
		}

		for i := len(records) - 1; i > 0; i-- {
			r := &records[i]
			if r.number == 0 || r.time > q.Time {
				continue
			}
			if r.number <= q.Above {
				return Point{}, deleted, nil
			}
			if r.has(flagDeleted) {
				deleted = append(deleted, r.number)
			}
			if !r.has(flagSelectable) || slices.Contains(q.Exclude, r.number) {
				continue
			}

			found, blocked, err := j.reach(seg, records[:i+1])
			if err != nil || found.Number != 0 {
				return found, deleted, err
			}

			i = blocked
		}
	}

	return Point{}, deleted, nil
}

// reach returns the point of the last record if it can be assembled. Otherwise it returns the
// position of the first record that is in the way.
func (j *Journal) reach(seg *segment, records []record) (p Point, blocked int, err error) {
	last := &records[len(records)-1]
	stored, err := j.s.Index.Points.Before(seg.group, last.number+1)
	beforeSegment := err == nil && stored.Number < seg.base
	if store.IsNoPoint(err) || beforeSegment { // the segment has been removed meanwhile
		return Point{}, 0, nil
	}
	if err != nil {
		return Point{}, 0, err
	}

	p = Point{Number: last.number, Time: last.time}
	for i := int(stored.Number-seg.base) + 1; i < len(records); i++ {
		if !records[i].has(flagReplayable) {
			return Point{}, i, nil
		}
		p.Commits++
		p.Bytes += records[i].work()
	}

	return p, 0, nil
}

// datingTimeMax limits GatewayTime, so that the leader gets its answer in time from a slow disk too.
const datingTimeMax = time.Second

// datedPoint is a result of GatewayTime.
type datedPoint struct {
	group       ident.GroupID
	number      uint64
	time        int64
	gatewayTime int64
}

// GatewayTime returns the time of a point from Find by the gateway's clock, in Unix nanoseconds, or
// 0 if it cannot be read now. Only the commit has that time, and each commit is stored as a delta of
// the previous one, so all since the nearest stored point are read, without their packs.
func (j *Journal) GatewayTime(id ident.GroupID, p Point) int64 {
	if last := j.lastDated.Load(); last != nil && last.group == id && last.number == p.Number && last.time == p.Time {
		return last.gatewayTime
	}

	stored, err := j.s.Index.Points.Before(id, p.Number+1)
	if err != nil {
		return 0
	}
	from, err := store.NewPoint(stored)
	if err != nil {
		return 0
	}
	replay, err := j.OpenReplay(from, p.Number)
	if err != nil {
		return 0
	}
	defer replay.Close()

	commit, began := from.Decoded, time.Now()
	for range replay.Point.Commits {
		commit, _, err = replay.Next()
		if err != nil || time.Since(began) > datingTimeMax {
			return 0
		}
	}

	j.lastDated.Store(&datedPoint{group: id, number: p.Number, time: p.Time, gatewayTime: commit.Time})
	return commit.Time
}

// Sequel is what the journal knows about the time after a point. Its times are Unix nanoseconds,
// and 0 if they are unknown.
type Sequel struct {
	UnchangedUntil int64 // the first write after the point arrived at this time or later
	ChangedBy      int64 // that write had arrived by this time
	Next           int64 // the time of the first later point that a time after asked can select
}

// Sequel returns the Sequel of the point with the given number, which the time asked has selected.
// The number is 0 if that time precedes all points.
func (j *Journal) Sequel(id ident.GroupID, number uint64, asked int64) (s Sequel, _ error) {
	segments := j.segments(id)
	start := max(slices.Index(segments, segmentOf(segments, number+1)), 0)
	for _, seg := range segments[start:] {
		records, err := j.readRecords(seg)
		if err != nil {
			return Sequel{}, err
		}

		for i := 1; i < len(records); i++ {
			r := &records[i]
			if r.number == number+1 {
				s.UnchangedUntil = r.unchangedUntil.before(r.time)
				s.ChangedBy = cmp.Or(r.changedBy.before(r.time), r.time)
			}
			if r.number <= number || r.time <= asked || !r.has(flagSelectable) {
				continue
			}

			next, _, err := j.reach(seg, records[:i+1])
			if err != nil || next.Number != 0 {
				s.Next = next.Time
				return s, err
			}
			if r.has(flagReplayable) { // damage blocks the rest of the segment
				break
			}
		}
	}

	return s, nil
}

// Step is a part of a period in which a group has changed.
type Step struct {
	Changed [classify.NumClasses]uint64 // bytes that hosts have changed
	Covered bool                        // the journal reaches into the step, and has no gap in it
}

// Activity divides the time from a moment on, in Unix nanoseconds, into count steps of the given
// length.
func (j *Journal) Activity(id ident.GroupID, from int64, length time.Duration, count int) ([]Step, error) {
	j.Flush()
	t := timeline{from: from, length: int64(length), steps: make([]Step, count), gaps: make([]bool, count)}
	end := from + int64(count)*int64(length)
	segments := j.segments(id)
	var previous record // the last one that was seen
	for i, seg := range segments {
		if i+2 < len(segments) && segments[i+2].first < from {
			continue
		}
		records, err := j.readRecords(seg)
		if err != nil {
			return nil, err
		}
		previous = t.add(records, previous)
		if previous.time >= end {
			break
		}
	}

	if previous.number != 0 {
		t.mark(previous.time, end, !previous.has(flagReplayable)) // the group has not changed since
	}

	for i, gap := range t.gaps {
		t.steps[i].Covered = t.steps[i].Covered && !gap
	}

	return t.steps, nil
}

// timeline sums up records in steps of time.
type timeline struct {
	from, length int64
	steps        []Step
	gaps         []bool // for each step
}

// add adds the records of a segment that follows the record previous, and returns the last record.
func (t *timeline) add(records []record, previous record) record {
	intact := true // all records since the segment's base have their packs
	for i := 1; i < len(records); i++ {
		r := records[i]
		intact = intact && r.has(flagReplayable)
		if r.number == 0 {
			continue
		}
		if previous.number != 0 {
			t.mark(previous.time, r.time, previous.number+1 != r.number)
		}

		t.mark(r.time, r.time, !intact)
		if step := t.stepOf(r.time); step >= 0 && step < len(t.steps) {
			for class, units := range r.changed {
				t.steps[step].Changed[class] += uint64(units) * classUnit
			}
		}

		previous = r
	}

	return previous
}

// stepOf returns the index of the step that has a time. It is -1 for all times before the first
// step.
func (t *timeline) stepOf(at int64) int {
	if at < t.from {
		return -1
	}
	return int(min((at-t.from)/t.length, int64(len(t.steps))))
}

// mark records that the journal reaches over the time from first to last, and whether that time is
// a gap.
func (t *timeline) mark(first, last int64, gap bool) {
	for i := max(t.stepOf(first), 0); i <= t.stepOf(last) && i < len(t.steps); i++ {
		t.steps[i].Covered = true
		t.gaps[i] = t.gaps[i] || gap
	}
}
