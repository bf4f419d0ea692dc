package index

import (
	"errors"
	"fmt"
)

// Written identifies the entry that one point wrote for one slot.
type Written struct {
	Volume       uint32
	Slot, Number uint64
	Newer        uint64 // number of the next point that wrote the slot; 0 if there is none
}

// Entries calls f for every entry in the index, slot by slot and newest first within a slot. s is
// valid only during the call. Entries reads a consistent snapshot taken when it is called.
func (d *DB) Entries(f func(e Written, s *Slot) error) error {
	r, err := d.NewReader()
	if err != nil {
		return err
	}

	var last Written
	var s Slot
	for ok := r.it.First(); ok && err == nil; ok = r.it.Next() {
		var e Written
		if e.Volume, e.Slot, e.Number, err = parseSlotKey(r.it.Key()); err != nil {
			break
		}
		if last.Volume == e.Volume && last.Slot == e.Slot {
			e.Newer = last.Number
		}

		if _, err = r.entry(&s); err != nil {
			err = fmt.Errorf("entry of volume %d, slot %d, point %d: %w", e.Volume, e.Slot, e.Number, err)
			break
		}

		err = f(e, &s)
		last = e
	}

	if err == nil {
		err = r.failed()
	}
	return errors.Join(err, r.Close())
}

// Each calls f for the entries of a volume, starting at slot from and newest first within a slot,
// until f returns false. s is valid only during the call.
func (d *DB) Each(volume uint32, from uint64, f func(slot, number uint64, s *Slot) bool) error {
	it, err := d.db.NewIter(appendSlotKey(nil, volume, from, ^uint64(0)), after(appendSlotKey(nil, volume, 0, 0)[:5]))
	if err != nil {
		return fmt.Errorf("snapshot index: %w", err)
	}

	r := &Reader{it: it}
	var s Slot
	for ok := it.First(); ok; ok = it.Next() {
		_, slot, _, err := parseSlotKey(it.Key())
		if err != nil {
			return errors.Join(err, it.Close())
		}
		number, err := r.entry(&s)
		if err != nil {
			return errors.Join(err, it.Close())
		}
		if !f(slot, number, &s) {
			break
		}
	}

	return errors.Join(r.failed(), r.Close())
}
