package index

import (
	"fmt"

	"github.com/RoaringBitmap/roaring/v2/roaring64"
)

// Reader looks up slots in a snapshot of the index taken when the Reader was created. It is not
// safe for concurrent use. Close it promptly, because it prevents Pebble from reclaiming the data
// that it can see.
type Reader struct {
	it     iterator
	key    []byte
	recent *recentLookups // nil unless KeepRecent was called
}

// NewReader returns a Reader of what was committed before the call.
func (d *DB) NewReader() (*Reader, error) {
	it, err := d.db.NewIter([]byte{keySlot}, []byte{keySlot + 1})
	if err != nil {
		return nil, fmt.Errorf("snapshot index: %w", err)
	}
	return &Reader{it: it, key: make([]byte, 0, slotKeyBytes)}, nil
}

// Close releases the Reader.
func (r *Reader) Close() error {
	if r.recent != nil {
		r.recent.release()
		r.recent = nil
	}
	if err := r.it.Close(); err != nil {
		return fmt.Errorf("snapshot index: %w", err)
	}
	return nil
}

// Lookup sets s to the slot's state at point number, and returns the number of the point that wrote
// that state. If no point did, it zeroes s and returns 0.
func (r *Reader) Lookup(volume uint32, slot, number uint64, s *Slot) (uint64, error) {
	if r.recent == nil {
		return r.seek(volume, slot, number, s)
	}

	key := lookupKey{volume: volume, slot: slot, number: number}
	if written, ok := r.recent.get(key, s); ok {
		return written, nil
	}

	written, err := r.seek(volume, slot, number, s)
	if err == nil {
		r.recent.put(key, written, s)
	}
	return written, err
}

func (r *Reader) seek(volume uint32, slot, number uint64, s *Slot) (uint64, error) {
	r.key = appendSlotKey(r.key[:0], volume, slot, number)
	if !r.it.SeekPrefixGE(r.key) {
		*s = Slot{}
		return 0, r.failed()
	}
	return r.entry(s)
}

func (r *Reader) failed() error {
	if err := r.it.Error(); err != nil {
		return fmt.Errorf("snapshot index: %w", err)
	}
	return nil
}

// entry decodes the entry that the iterator is at and returns its number.
func (r *Reader) entry(s *Slot) (uint64, error) {
	volume, slot, number, err := parseSlotKey(r.it.Key())
	if err != nil {
		return 0, err
	}

	v, err := r.it.ValueAndErr()
	if err != nil {
		return 0, fmt.Errorf("snapshot index: %w", err)
	}
	if err := decodeSlot(v, s); err != nil {
		return 0, fmt.Errorf("slot %d of volume %d at %d: %w", slot, volume, number, err)
	}
	return number, nil
}

// Next finds the first slot at or after from that has an entry visible at point number, sets s to
// that entry, and returns the slot. ok is false if there is none. Slots that were written and are
// now all zero are included.
func (r *Reader) Next(volume uint32, from, number uint64, s *Slot) (slot uint64, ok bool, err error) {
	for {
		r.key = appendSlotKey(r.key[:0], volume, from, number)
		if !r.it.SeekGE(r.key) {
			return 0, false, r.failed()
		}

		v, slot, at, err := parseSlotKey(r.it.Key())
		if err != nil || v != volume {
			return 0, false, err
		}

		if at <= number {
			_, err := r.entry(s)
			return slot, err == nil, err
		}

		from = slot
	}
}

// Slots returns the slots of a volume that have an entry visible at point number.
func (r *Reader) Slots(volume uint32, number uint64) (*roaring64.Bitmap, error) {
	slots := roaring64.New()
	var s Slot
	slot, ok, err := r.Next(volume, 0, number, &s)
	for ; ok && err == nil; slot, ok, err = r.Next(volume, slot+1, number, &s) {
		slots.Add(slot)
	}
	return slots, err
}

// neighbourhood is an entry with its neighbours in the history of its slot.
type neighbourhood struct {
	entry, older, newer Slot
	number              uint64 // the point that wrote entry; 0 if there is none
}

// find is like Lookup, but returns 0 and leaves s unchanged if number is 0.
func (r *Reader) find(volume uint32, slot, number uint64, s *Slot) (uint64, error) {
	if number == 0 {
		return 0, nil
	}
	return r.Lookup(volume, slot, number, s)
}

// next sets s to the slot's first entry that is newer than point number, if there is one.
func (r *Reader) next(volume uint32, slot, number uint64, s *Slot) error {
	r.key = appendSlotKey(r.key[:0], volume, slot, number)
	if !r.it.SeekLT(r.key) || !r.at(volume, slot) {
		return r.failed()
	}
	_, err := r.entry(s)
	return err
}

func (r *Reader) at(volume uint32, slot uint64) bool {
	v, s, _, err := parseSlotKey(r.it.Key())
	return err == nil && v == volume && s == slot
}
