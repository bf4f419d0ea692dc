package codec

import "github.com/weirstor/weir/classify"

// What stands around the core of an inode in the log of XFS, bytes: the operation and the item that it belongs to
// (struct xfs_inode_log_format) before it, and what of its forks changed after it.
const (
	itemBefore = opHeader + 56 + opHeader
	itemAfter  = opHeader + 336

	itemRunMin  = 8   // bytes of a copy
	itemCopyMin = 120 // bytes of an item that are copied
)

// logItems replaces, in the matches that cover the chunk [a, b) of w, a piece of a log of XFS, those of what the log had before by
// copies from there, and those of what it did not by copies from the location of that.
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

// covering is what is to replace other matches.
type covering struct {
	done    int // where the last range ends
	matches []match
	ranges  [][2]int
}

// add has [from, to) covered by matches, unless there are none.
func (o *covering) add(from, to int, ms []match) {
	if len(ms) > 0 && from >= o.done {
		o.done, o.matches, o.ranges = to, append(o.matches, ms...), append(o.ranges, [2]int{from, to})
	}
}

// over returns matches with what covers the ranges instead of what did.
func (o *covering) over(matches []match) []match {
	if len(o.matches) == 0 {
		return matches
	}
	return overlay(without(matches, o.ranges), o.matches)
}

// logItem is what the log had of the item x, whose core is at x.addr of w, from which [from, to) is to be covered; nil if that is
// not enough.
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

// without takes ranges, in order, out of matches, of which those of inner tokens stay.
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
