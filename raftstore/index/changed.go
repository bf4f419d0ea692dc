package index

import (
	"encoding/binary"
	"errors"
	"fmt"
	"slices"

	"github.com/RoaringBitmap/roaring/v2/roaring64"
)

// changedPartMax is the maximum number of slots in one part of a list of changed slots.
const changedPartMax = 1 << 16

// appendChanged appends the encoding of one part to b. slots must be strictly ascending.
func appendChanged(b []byte, slots []uint64) []byte {
	b = binary.AppendUvarint(b, uint64(len(slots)))
	last := uint64(0)
	for _, s := range slots {
		b = binary.AppendUvarint(b, s-last)
		last = s
	}
	return b
}

// decodeChanged calls f with the slots of a part.
func decodeChanged(b []byte, f func(slot uint64)) error {
	d := fields{b: b}
	last := uint64(0)
	for n := d.below(changedPartMax + 1); n > 0 && d.err == nil; n-- {
		last += d.uvarint()
		if d.err == nil {
			f(last)
		}
	}

	if d.err == nil && len(d.b) > 0 {
		d.err = fmt.Errorf("%w: %d bytes after a list of slots", ErrDamaged, len(d.b))
	}
	return d.err
}

// putChanged sorts slots, writes them as parts numbered from part on, and returns the next part
// number.
func putChanged(b writeBatch, volume uint32, number uint64, part uint32, slots []uint64) (uint32, error) {
	slices.Sort(slots)
	slots = slices.Compact(slots)
	for len(slots) > 0 {
		n := min(len(slots), changedPartMax)
		if err := b.Set(changedKey(volume, number, part), appendChanged(nil, slots[:n]), nil); err != nil {
			return part, fmt.Errorf("snapshot index: %w", err)
		}
		part++
		slots = slots[n:]
	}
	return part, nil
}

// Changed returns the slots of the volume that were written by points with numbers in (from, to].
// Point from must still be kept, because lists older than the oldest kept point are dropped.
func (d *DB) Changed(volume uint32, from, to uint64) (*roaring64.Bitmap, error) {
	it, err := d.newLists()
	if err != nil {
		return nil, err
	}
	set, err := changed(it, volume, from, to)
	return set, errors.Join(err, it.Close())
}

// newLists returns an iterator over the lists of changed slots. The caller must narrow its bounds
// first, or it would scan the tombstones of all removed lists.
func (d *DB) newLists() (iterator, error) {
	it, err := d.db.NewIter([]byte{keyChanged}, []byte{keyChanged + 1})
	if err != nil {
		return nil, fmt.Errorf("snapshot index: %w", err)
	}
	return it, nil
}

// changed implements Changed with an iterator from newLists.
func changed(it iterator, volume uint32, from, to uint64) (*roaring64.Bitmap, error) {
	set := roaring64.New()
	it.SetBounds(changedKey(volume, from+1, 0), changedKey(volume, to+1, 0))

	for ok := it.First(); ok; ok = it.Next() {
		v, err := it.ValueAndErr()
		if err == nil {
			err = decodeChanged(v, func(slot uint64) { set.Add(slot) })
		}
		if err != nil {
			return nil, fmt.Errorf("changed slots of volume %d: %w", volume, err)
		}
	}

	if err := it.Error(); err != nil {
		return nil, fmt.Errorf("snapshot index: %w", err)
	}
	return set, nil
}

// nextPart returns the first unused part number in a point's list of changed slots.
func (d *DB) nextPart(volume uint32, number uint64) (part uint32, err error) {
	it, err := d.db.NewIter(changedKey(volume, number, 0), changedKey(volume, number+1, 0))
	if err != nil {
		return 0, fmt.Errorf("snapshot index: %w", err)
	}

	if it.Last() {
		key := it.Key()
		part = binary.BigEndian.Uint32(key[len(key)-4:]) + 1
	}

	if err := errors.Join(it.Error(), it.Close()); err != nil {
		return 0, fmt.Errorf("snapshot index: %w", err)
	}
	return part, nil
}
