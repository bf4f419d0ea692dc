package intercept

import (
	"github.com/weirstor/weir/classify"
	"github.com/weirstor/weir/intercept/extent"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/target"
)

// Uncommitted returns the ranges of [off, off+n), sorted and without overlap, whose content may differ from that at the
// last committed point, with the in-path tag of the last write, and that point; every write that was acknowledged before
// the call and is not in the point is covered. Ranges of which only the location is known, because the base has gone on
// beyond the point, are whole blocks with the tag of LargeData. A volume of which the provider does not have everything
// yet is reported as a whole.
func (v *Volume) Uncommitted(off, n int64) ([]Extent, ident.Point, error) {
	if err := v.check(off, n); err != nil {
		return nil, ident.Point{}, err
	}
	for {
		list, committed, err := v.uncommitted(off, n)
		if v.group.Ledger().Committed == committed {
			return list, committed, err
		}
		// A commit meanwhile has taken away what told of the blocks that the base had newer than the point before.
	}
}

// uncommitted is one try of Uncommitted.
func (v *Volume) uncommitted(off, n int64) ([]Extent, ident.Point, error) {
	g := v.group
	st := g.stacks.pin() // before the ledger is read: what is not in it any more is in the point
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

// destagedSince returns the blocks that the base has newer than a committed point, where the log ran full or replication was
// off.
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
