package journal

import (
	"maps"
	"slices"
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

// The journals leave free twice the reserve, at which the node refuses packs. Journals above
// smallBytes also leave free an eighth of the file system, so that they never cause its capacity
// alert.
const (
	freeDivisor = 8
	smallBytes  = 64 << 20
)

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
			j.FreeSpace()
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
	}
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

// removeLocked removes the matching segments of a group, and releases their bases. Their files are
// deleted by a task.
func (j *Journal) removeLocked(h *history, matches func(*segment) bool) {
	count := len(h.segments)
	h.segments = slices.DeleteFunc(h.segments, func(seg *segment) bool {
		seg.removed = matches(seg)
		if seg.removed {
			j.enqueueLocked(func() error { return j.removeFiles(seg) })
		}
		return seg.removed
	})

	if len(h.segments) < count {
		h.pin()
		h.group.Schedule()
	}
}

// Drop removes the journal of a group that the node does not store any more. It does no I/O.
func (j *Journal) Drop(id ident.GroupID) {
	j.mu.Lock()
	defer j.mu.Unlock()
	if h := j.byGroup[id]; h != nil {
		j.removeLocked(h, func(*segment) bool { return true })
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

	j.removeLocked(h, func(seg *segment) bool { return h.deleted[seg.base] })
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

// Expire removes the segments that the policies do not keep. Like retention rules, it counts back
// from a group's newest point, so that the journal outlasts the loss of the source.
func (j *Journal) Expire() {
	j.mu.Lock()
	all := slices.Collect(maps.Values(j.byGroup))
	j.mu.Unlock()
	for _, h := range all {
		policy := j.opt.Policy(h.group.ID())
		if policy.Known {
			j.expire(h, policy)
		}
	}
}

func (j *Journal) expire(h *history, policy Policy) {
	j.mu.Lock()
	defer j.mu.Unlock()

	var oldest int64 // the time from which every point is wanted
	if count := len(h.segments); count > 0 {
		oldest = h.segments[count-1].last - int64(policy.Length)
	}

	j.removeLocked(h, func(seg *segment) bool {
		needsQuota := policy.NearQuota && !h.group.Retains(seg.base)
		return policy.Length == 0 || seg.last < oldest || needsQuota
	})

	if newest := h.group.Newest(); newest != nil {
		maps.DeleteFunc(h.deleted, func(number uint64, _ bool) bool { return number < newest.Number && len(j.tasks) == 0 })
	}
}

// FreeSpace removes segments, oldest first, while the file system is short of space.
func (j *Journal) FreeSpace() {
	for j.removeOldestIfShort() {
		j.Flush()
	}
}

// removeOldestIfShort reports whether it has removed a segment.
func (j *Journal) removeOldestIfShort() bool {
	usage, err := j.s.Opt.FS.GetDiskUsage(j.s.Path())
	if err != nil || usage.TotalBytes == 0 {
		return false
	}

	j.mu.Lock()
	defer j.mu.Unlock()

	var oldest *history
	var bytes int64
	for _, h := range j.byGroup {
		for _, seg := range h.segments {
			bytes += seg.bytes
		}
		if len(h.segments) > 0 && (oldest == nil || h.segments[0].first < oldest.segments[0].first) {
			oldest = h
		}
	}

	j.short = int64(usage.AvailBytes) < 2*j.s.Opt.ReserveBytes
	crowded := bytes > smallBytes && usage.AvailBytes < usage.TotalBytes/freeDivisor
	if oldest == nil || !(j.short || crowded) {
		return false
	}

	seg := oldest.segments[0]
	j.s.Opt.Logger.Warn("journal: space is short, so its oldest part is removed", "group", seg.group, "until", time.Unix(0, seg.last), "bytes", seg.bytes)
	j.removeLocked(oldest, func(other *segment) bool { return other == seg })
	return true
}
