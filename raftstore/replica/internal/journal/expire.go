package journal

import (
	"maps"
	"time"

	"github.com/weirstor/weir/intercept/durable"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/raftstore/replica/internal/group"
)

// How often the free space and the policies are checked.
const (
	spaceInterval  = time.Second
	policyInterval = 5 * time.Second
)

// pauseMax is the most that the time between two segments adds to the age of the earlier one.
const pauseMax = int64(time.Hour)

// Run writes the queued points and removes segments, until the store is closed.
func (j *Journal) Run() {
	space, policy := time.NewTicker(spaceInterval), time.NewTicker(policyInterval)
	defer space.Stop()
	defer policy.Stop()

	for {
		select {
		case <-j.s.Ctx.Done():
			return
		case <-j.wake:
		case <-space.C:
			j.FreeSpace(time.Now())
		case <-policy.C:
			j.Expire()
		}
		j.Flush()
	}
}

// Flush runs the queued tasks. When it returns, the files have all earlier changes, but they need
// not be durable.
func (j *Journal) Flush() {
	j.flushing.Lock()
	defer j.flushing.Unlock()

	j.mu.Lock()
	tasks := j.tasks
	j.tasks = nil
	j.mu.Unlock()

	for i, task := range tasks {
		tasks[i] = nil // its packs are not counted any more
		if err := task(); err != nil {
			j.s.Opt.Logger.Warn("journal: a write has failed; the journal continues after a gap", "err", err)
		}
	}
}

// Close writes the queued points, and makes the journals durable. Ingestion and Run must have
// ended.
func (j *Journal) Close() {
	j.mu.Lock()
	for _, h := range j.byGroup {
		if seg := h.tail.segment; seg != nil && !seg.failed {
			j.enqueueLocked(func() error { return j.sync(seg) })
		}
		j.unsaved = j.unsaved || h.skipping
	}
	j.enqueueLocked(j.saveLosses)
	j.mu.Unlock()

	j.Flush()
}

func (j *Journal) syncDirs(seg *segment) error {
	fsys := j.s.Opt.FS
	if err := durable.SyncDir(fsys, j.dir(seg.group)); err != nil {
		return err
	}
	if err := durable.SyncDir(fsys, j.s.Path(Dir)); err != nil {
		return err
	}

	return durable.SyncDir(fsys, j.s.Path())
}

// Drop removes the journal of a group that the node does not store any more. It does no I/O.
func (j *Journal) Drop(id ident.GroupID) {
	j.mu.Lock()
	defer j.mu.Unlock()
	if h := j.byGroup[id]; h != nil {
		j.removeLocked(h, onTime, func(*segment) bool { return true })
		j.forgetLossesLocked(h, func(Loss) bool { return true })
		delete(j.byGroup, id)
	}
}

// Delete keeps points that were deleted by request from returning. A segment whose base is among
// them is removed, because it would keep all content of that point. Delete does no I/O.
func (j *Journal) Delete(g *group.Group, numbers []uint64) {
	j.mu.Lock()
	defer j.mu.Unlock()

	h := j.historyLocked(g)
	for _, number := range numbers {
		h.deleted[number] = true
	}

	j.removeLocked(h, CauseDeletion, func(seg *segment) bool { return h.deleted[seg.base] })
	bySegment := map[*segment][]uint64{}
	for _, number := range numbers {
		if seg := segmentOf(h.segments, number); seg != nil {
			bySegment[seg] = append(bySegment[seg], number)
		}
	}

	for seg, numbers := range bySegment {
		j.enqueueLocked(func() error { return j.changeFlags(seg, numbers, flagDeleted, flagSelectable) })
	}
}

// Expire removes the segments that the policies do not keep, and forgets the losses that are as
// old.
func (j *Journal) Expire() {
	for _, h := range j.histories() {
		policy := j.opt.Policy(h.group.ID())
		if policy.Known {
			j.expire(h, policy)
		}
	}

	j.mu.Lock()
	defer j.mu.Unlock()
	if j.unsaved {
		j.enqueueLocked(j.saveLosses)
	}
}

func (j *Journal) expire(h *history, policy Policy) {
	j.mu.Lock()
	defer j.mu.Unlock()

	// Only the oldest segments expire. The last segment that does may also end a loss.
	var keptFrom uint64
	for _, seg := range h.segments {
		if !h.expired(policy.Length, seg.base, seg.last) {
			break
		}
		keptFrom = seg.base + 1
	}

	j.forgetLossesLocked(h, func(l Loss) bool { return l.Base < keptFrom || h.expired(policy.Length, l.Base, l.Until) })
	j.removeLocked(h, onTime, func(seg *segment) bool { return seg.base < keptFrom })

	if policy.NearQuota && !policy.Protected {
		j.removeLocked(h, CauseQuota, func(seg *segment) bool { return !h.group.Retains(seg.base) })
	}

	if newest := h.group.Newest(); newest != nil && len(j.tasks) == 0 {
		maps.DeleteFunc(h.deleted, func(number uint64, _ bool) bool { return number < newest.Number })
	}
}

// expired reports whether a journal of the given length does not need the segment with the given
// base, whose last point has the time last.
//
// Like retention rules, it counts only the time in which the group has points, so that the journal
// outlasts the loss of the source. A jump of the clock looks like a long pause. The first long
// pause therefore does not count at all, each further one counts as pauseMax, and a jump back
// cancels one.
func (h *history) expired(length time.Duration, base uint64, last int64) bool {
	var age int64
	paused := false
	for _, later := range h.segments {
		if later.base <= base {
			continue
		}

		pause := later.first - last
		if pause > pauseMax && !paused {
			pause, paused = 0, true
		}

		age += min(max(pause, -pauseMax), pauseMax)
		if span := later.last - later.first; span > 0 && span <= pauseMax { // a longer span has a jump in it
			age += span
		}
		last = later.last
	}

	return length == 0 || age > int64(length)
}
