package codec

import (
	"fmt"
	"slices"

	"github.com/weirstor/weir/intercept/leaf"
)

// view is the old content of volume number v.
func (d *decoder) view(v int) View {
	for len(d.views) < len(d.table) {
		d.views, d.viewed = append(d.views, nil), append(d.viewed, false)
	}
	if !d.viewed[v] {
		d.views[v], d.viewed[v] = d.to.Old(d.table[v]), true
	}
	return d.views[v]
}

// scheme returns the leaf scheme of the current volume.
func (d *decoder) scheme() leaf.Scheme {
	if d.to.Scheme == nil {
		return leaf.Scheme{}
	}
	return d.to.Scheme(d.table[d.volume])
}

// replaced returns the old leaves of the whole blocks at off that p spans. The result is valid
// until the next call. It also reads the old content into p if needed is set, or if the leaves are
// not available otherwise.
func (d *decoder) replaced(p []byte, off int64, needed bool) ([]leaf.Leaf, error) {
	n := len(p) / blockSize
	d.listed = slices.Grow(d.listed[:0], n)[:n]

	known := d.known != nil
	if known {
		d.known = d.known[copy(d.listed, d.known):]
		if !needed {
			return d.listed, nil
		}
	}

	view := d.view(d.volume)
	if v, ok := view.(Partial); ok { // the encoder is verifying its own frame, so d.listed is filled
		clear(p)
		return d.listed, readKnown(v, p, off, d.listed)
	}

	stored, isStored := view.(StoredView)
	var err error
	switch {
	case view == nil:
		clear(p)
		clear(d.listed)
	case isStored && !needed:
		err = stored.Leaves(uint64(off/blockSize), d.listed)
	default:
		err = view.ReadAt(p, off)
		if err == nil && !known {
			d.listed = d.scheme().Append(d.listed[:0], off/blockSize, p)
		}
		if isStored && stored.Waited() {
			d.prefetcher.advance(d.prefetch)
		}
	}

	if err != nil {
		return nil, fmt.Errorf("old content of volume %s at %d+%d: %w", d.table[d.volume], off, len(p), err)
	}
	return d.listed, nil
}

// prefetch hints that old content of volume number v will be read. v comes from a frame and may be
// invalid.
func (d *decoder) prefetch(v uint64, off, n int64) {
	if v >= uint64(len(d.table)) {
		return
	}
	if stored, ok := d.view(int(v)).(StoredView); ok {
		stored.Prefetch(off, n)
	}
}

// copyOld fills p from the old content of volume number v, for a displaced copy.
func (d *decoder) copyOld(v int, p []byte, off int64) error {
	view := d.view(v)
	if view == nil {
		clear(p)
		return nil
	}

	var err error
	switch view.(type) {
	case Partial, *cachedView: // the rest of a cache page is seldom known, or the view has its own cache
		err = view.ReadAt(p, off)
	default:
		err = d.near.read(view, d.table[v], p, off)
	}

	if err != nil {
		return fmt.Errorf("old content of volume %s at %d+%d: %w", d.table[v], off, len(p), err)
	}
	return nil
}
