package intercept

import (
	"github.com/weirstor/weir/classify"
	"github.com/weirstor/weir/intercept/extent"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/target"
)

// Uncommitted returns the last committed point and the ranges of [off, off+n) that may differ from it. The ranges are sorted,
// do not overlap, and carry the tag of their last write. They cover every uncommitted write that was acknowledged before the
// call. Ranges that were already destaged are reported as whole blocks tagged LargeData, because only their location is known.
// During a first sync, the whole range is reported.
func (v *Volume) Uncommitted(off, n int64) ([]Extent, ident.Point, error) {
	if err := v.check(off, n); err != nil {
		return nil, ident.Point{}, err
	}
	for {
		list, committed, err := v.uncommitted(off, n)
		if v.group.Ledger().Committed == committed {
			return list, committed, err
		}
		// A concurrent commit may have removed the shadows that listed the destaged blocks, so try again.
	}
}

// uncommitted makes one attempt for Uncommitted.
func (v *Volume) uncommitted(off, n int64) ([]Extent, ident.Point, error) {
	g := v.group
	st := g.stacks.pin() // pin before reading the ledger, so that a committed layer is in the stack or in the point
	defer g.stacks.unpin(st)
	committed := g.Ledger().Committed
	m, err := v.destagedSince(committed.End, target.Range{Off: off, Len: n})
	if err != nil {
		return nil, committed, err
	}
	if _, first := v.FirstSync(); first {
		m.Insert(extent.Entry{Tag: unknownTag}, off, n)
	}
	for _, l := range g.stacks.after(st, committed.End) {
		written := l.volume(v.number)
		if written == nil {
			continue
		}
		for _, e := range written.get().Append(nil, off, off+n) {
			m.Insert(e, e.Off, int64(e.Len))
		}
	}
	var out []Extent
	for _, e := range m.Append(nil, off, off+n) {
		out = appendExtent(out, Extent{Off: e.Off, Len: int64(e.Len), Zero: e.Zero() && e.Pos != 0, Tag: classify.Tag(e.Tag)})
	}
	return out, committed, nil
}

var unknownTag = uint8(classify.MakeTag(classify.LargeData, classify.Unknown, false))

// destagedSince returns the blocks that were destaged after a committed point, because the log ran full or replication was off.
func (v *Volume) destagedSince(committed ident.Seq, within target.Range) (*extent.Active, error) {
	m, g := extent.NewActive(), v.group
	end := ident.Seq(g.ledger.baseEnd.Load())
	info := g.stacks.table.Load().find(v.number)
	if end <= committed || info == nil {
		return m, nil
	}
	err := g.shadows.dirty(v.base, within, committed, end, func(block int64) {
		at := block * leaf.BlockSize
		m.Insert(extent.Entry{Tag: unknownTag}, at, min(leaf.BlockSize, info.Size-at))
	})
	return m, err
}
