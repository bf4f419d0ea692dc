package codec

import "github.com/weirstor/weir/classify"

// Bytes around an inode core in the XFS log. The operation headers and the log item (struct
// xfs_inode_log_format) precede the core, and the changed parts of the inode's forks follow it.
const (
	itemBefore = opHeader + 56 + opHeader
	itemAfter  = opHeader + 336

	itemRunMin  = 8   // minimum bytes of one copy
	itemCopyMin = 120 // minimum bytes of an item that must be copied
)

// logItems improves the matches for the chunk [a, b) of w if the chunk is part of an XFS log. Items
// that were logged before are copied from their previous log entry. Other metadata is copied from
// its home location on the volume.
func (fm *fsMatcher) logItems(i int, w *window, a, b int, matches []match) []match {
	c := &fm.changes[i]
	if kind, _ := c.Map.RegionAt(w.off + int64(a)); kind != classify.Journal || !fm.readsInodes(c) {
		return matches
	}

	first := (a + 3) &^ 3
	if first > b {
		return matches
	}

	l := fm.inodeLogOf(i)
	over := covering{done: a}
	var last logItem
	item := func(end int) {
		if last.addr > 0 {
			from, to := max(over.done, int(last.addr)-itemBefore), min(end, b, int(last.addr)+inodeCore+itemAfter)
			over.add(from, to, fm.logItem(c, w, l, last, from, to))
		}
	}

	eachItem(w.new[first:b], int64(first), func(x logItem) {
		item(int(x.addr) - itemBefore)
		last = x
	})

	item(b)
	matches = over.over(matches)
	over = covering{done: a}
	eachRun(w.new[first:b], int64(first), func(x logRun) { fm.logRun(c, w, l, x, &over) })
	return over.over(matches)
}

// covering collects matches that replace the existing matches in some ranges.
type covering struct {
	done    int // where the last range ends
	matches []match
	ranges  [][2]int
}

// add records that the matches ms replace those in [from, to). It does nothing if ms is empty or
// the range starts before the end of the last one.
func (o *covering) add(from, to int, ms []match) {
	if len(ms) > 0 && from >= o.done {
		o.done, o.matches, o.ranges = to, append(o.matches, ms...), append(o.ranges, [2]int{from, to})
	}
}

// over returns matches with the collected replacements applied.
func (o *covering) over(matches []match) []match {
	if len(o.matches) == 0 {
		return matches
	}
	return overlay(without(matches, o.ranges), o.matches)
}

// logItem returns copies for [from, to) of w from the previous log entry of x's inode, or nil if
// they cover too little. x.addr is the offset of the core in w.
func (fm *fsMatcher) logItem(c *VolumeChange, w *window, l *inodeLog, x logItem, from, to int) []match {
	before, ok := l.at[x.inode]
	disp := before.addr - (w.off + x.addr)
	if !ok || to-from < itemCopyMin || w.off+int64(from)+disp < 0 {
		return nil
	}

	var source [itemBefore + inodeCore + itemAfter]byte
	p := source[:to-from]
	if readView(c.Old, p, c.Volume, w.off+int64(from)+disp) != nil {
		return nil
	}

	ms := runs(nil, w.new[from:to], p, from, w.volume, disp, itemRunMin)
	sum := 0
	for _, m := range ms {
		sum += m.n
	}

	if sum < itemCopyMin {
		return nil
	}
	return ms
}

// without removes the sorted ranges from matches. It leaves opInner matches intact.
func without(matches []match, ranges [][2]int) []match {
	out := make([]match, 0, len(matches)+len(ranges))
	for _, m := range matches {
		for len(ranges) > 0 && ranges[0][1] <= m.at {
			ranges = ranges[1:]
		}

		for k := 0; k < len(ranges) && m.op != opInner && m.n > 0 && ranges[k][0] < m.at+m.n; k++ {
			from, to := ranges[k][0], ranges[k][1]
			if m.at < from {
				head := m
				head.n = from - m.at
				out = append(out, head)
			}
			end := m.at + m.n
			m.at = min(to, end)
			m.n = end - m.at
		}

		if m.n > 0 {
			out = append(out, m)
		}
	}

	return out
}
