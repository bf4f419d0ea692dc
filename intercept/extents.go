package intercept

import (
	"errors"
	"io"

	"github.com/weirstor/weir/classify"
	"github.com/weirstor/weir/intercept/extent"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/target"
)

// extentsBaseMax limits how much allocated data of the base one call of Extents examines. The
// remainder is reported as data.
const extentsBaseMax = 4 << 30

// extentList collects extents in address order and joins adjacent ones of the same kind.
type extentList struct{ list []target.Extent }

func (l *extentList) add(off, n int64, kind target.ExtentKind) {
	if last := len(l.list) - 1; n > 0 && last >= 0 && l.list[last].Kind == kind {
		l.list[last].Len += n
		return
	}
	if n > 0 {
		l.list = append(l.list, target.Extent{Off: off, Len: n, Kind: kind})
	}
}

// Extents implements target.Device. Zeroed and discarded ranges are holes, and so are blocks of the
// base that its leaf table knows to be zero.
func (v *Volume) Extents(off, n int64) ([]target.Extent, error) {
	if err := v.check(off, n); err != nil || n == 0 {
		return nil, err
	}
	st := v.group.stacks.pin()
	defer v.group.stacks.unpin(st)
	w := extentWalk{volume: v, stack: st}
	if err := w.layer(len(st.layers)-1, off, off+n); err != nil {
		return nil, err
	}
	return w.out.list, nil
}

// extentWalk is the state of one call of Extents.
type extentWalk struct {
	volume *Volume
	stack  *stack
	out    extentList
	looked int64 // bytes of the base examined so far
}

// layer adds the extents of [off, end) as seen through layer i and the layers below it.
func (w *extentWalk) layer(i int, off, end int64) error {
	if i < 0 {
		return w.base(off, end)
	}

	written := w.stack.layers[i].volume(w.volume.number)
	if written == nil {
		return w.layer(i-1, off, end)
	}

	at := off
	for _, e := range written.get().Append([]extent.Entry(nil), off, end) {
		if at < e.Off {
			if err := w.layer(i-1, at, e.Off); err != nil {
				return err
			}
		}
		kind := target.Data
		if e.Zero() {
			kind = target.Hole
		}
		w.out.add(e.Off, int64(e.Len), kind)
		at = e.End()
	}

	if at < end {
		return w.layer(i-1, at, end)
	}
	return nil
}

// base adds the extents of [off, end) in the base.
func (w *extentWalk) base(off, end int64) error {
	var entries [512]leaf.Entry
	for off < end {
		data, err := w.volume.base.dataFrom(off, end)
		if err != nil {
			return err
		}
		if w.out.add(off, data-off, target.Hole); data == end {
			return nil
		}

		off = data
		if w.looked >= extentsBaseMax {
			w.out.add(off, end-off, target.Data)
			return nil
		}

		first := off / leaf.BlockSize
		last := min((end+leaf.BlockSize-1)/leaf.BlockSize, first+int64(len(entries)))
		if err := w.volume.base.leaves.Load(entries[:last-first], first); err != nil {
			return err
		}

		for _, e := range entries[:last-first] {
			stop := min(end, (off/leaf.BlockSize+1)*leaf.BlockSize)
			kind := target.Data
			if e.Known && e.Matches(0) {
				kind = target.Hole
			}
			w.out.add(off, stop-off, kind)
			w.looked += stop - off
			off = stop
		}
	}

	return nil
}

// Occupied wraps a volume for callers that verify its stored content. Its Extents method reports
// every allocated range of the base file as data, even where the leaf table says zeroes, so that
// stray writes are found.
type Occupied struct{ *Volume }

// Extents describes [off, off+n).
func (o Occupied) Extents(off, n int64) ([]target.Extent, error) {
	list, err := o.Volume.Extents(off, n)
	if err != nil {
		return nil, err
	}

	var out extentList
	for _, e := range list {
		if e.Kind == target.Data {
			out.add(e.Off, e.Len, target.Data)
			continue
		}

		for at, end := e.Off, e.Off+e.Len; at < end; {
			data, err := o.base.file.NextData(at)
			if errors.Is(err, io.EOF) {
				data, err = end, nil
			}
			if err != nil {
				return nil, err
			}

			data = min(max(data, at), end)
			out.add(at, data-at, target.Hole)
			if at = data; at == end {
				break
			}

			hole, err := o.base.file.NextHole(at)
			if err != nil {
				return nil, err
			}

			hole = min(max(hole, at+1), end)
			out.add(at, hole-at, target.Data)
			at = hole
		}
	}

	return out.list, nil
}

// Uncommitted returns the last committed point and the ranges of [off, off+n) that may differ from
// it. The ranges are sorted, do not overlap, and carry the tag of their last write. They cover
// every uncommitted write that was acknowledged before the call. Ranges that were already destaged
// are reported as whole blocks tagged LargeData, because only their location is known. During a
// first sync, the whole range is reported.
func (v *Volume) Uncommitted(off, n int64) ([]Extent, ident.Point, error) {
	if err := v.check(off, n); err != nil {
		return nil, ident.Point{}, err
	}
	for {
		list, committed, err := v.uncommitted(off, n)
		if v.group.Ledger().Committed == committed {
			return list, committed, err
		}
		// A concurrent commit may have removed the shadows that listed the destaged blocks, so try
		// again.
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
		out = appendExtent(out, Extent{
			Off:  e.Off,
			Len:  int64(e.Len),
			Zero: e.Zero() && e.Pos != 0,
			Tag:  classify.Tag(e.Tag),
		})
	}

	return out, committed, nil
}

var unknownTag = uint32(classify.MakeTag(classify.LargeData, classify.Unknown, false))

// destagedSince returns the blocks that were destaged after a committed point, because the log ran
// full or replication was off.
func (v *Volume) destagedSince(committed ident.Seq, within target.Range) (*extent.Active, error) {
	m, g := extent.NewActive(), v.group
	end := ident.Seq(g.ledger.baseEnd.Load())
	info := g.stacks.table.Load().find(v.number)
	if end <= committed || info == nil {
		return m, nil
	}

	dirty, _, err := g.shadows.dirty(v.base, within, info.Size, committed, end)
	if err != nil {
		return nil, err
	}

	for e := range dirty.All() {
		m.Insert(e, e.Off, int64(e.Len))
	}

	return m, nil
}
