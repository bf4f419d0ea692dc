package index

import (
	"errors"
	"fmt"

	"github.com/cockroachdb/pebble/v2"
)

// Entry is the state of a slot from point Number until the next Entry.
type Entry struct {
	Number uint64
	Slot   Slot
}

// Mover updates the block locations in entries, so that a store pack can be emptied. Nothing else may write entries of
// the same volumes between Entries and Commit. A Mover is not safe for concurrent use.
type Mover struct {
	d       *DB
	r       *Reader
	batch   writeBatch
	usage   usageDelta
	entries []Entry
}

// NewMover returns a Mover that sees what was committed before the call.
func (d *DB) NewMover() (*Mover, error) {
	r, err := d.NewReader()
	if err != nil {
		return nil, err
	}
	return &Mover{d: d, r: r, batch: d.db.NewBatch(), usage: usageDelta{}}, nil
}

// Entries returns the slot's whole history, newest first, as of the Mover's creation or last Commit. The result is
// valid until the next method call.
func (m *Mover) Entries(volume uint32, slot uint64) ([]Entry, error) {
	m.entries = m.entries[:0]
	m.r.key = appendSlotKey(m.r.key[:0], volume, slot, 1<<64-1)
	for ok := m.r.it.SeekGE(m.r.key); ok && m.r.at(volume, slot); ok = m.r.it.Next() {
		var e Entry
		var err error
		if e.Number, err = m.r.entry(&e.Slot); err != nil {
			return nil, err
		}
		m.entries = append(m.entries, e)
	}
	return m.entries, m.r.failed()
}

// Move rewrites the block locations in all entries of a slot according to the map to. The new locations must already be
// durable. Move may be called only once per slot.
func (m *Mover) Move(volume uint32, slot uint64, to map[Loc]Loc) error {
	entries, err := m.Entries(volume, slot)
	if err != nil {
		return err
	}
	var newer, newerNow Slot // the next newer entry, before and after the move
	for k := range entries {
		e := &entries[k]
		was, changed := e.Slot, false
		for i := range e.Slot {
			if next, ok := to[was[i].Loc]; ok && was[i].Loc != (Loc{}) {
				e.Slot[i].Loc, changed = next, true
			}
			m.recount(was[i].Loc, newer[i].Loc, e.Slot[i].Loc, newerNow[i].Loc)
		}
		newer, newerNow = was, e.Slot
		if !changed {
			continue
		}
		if err := m.batch.Set(appendSlotKey(nil, volume, slot, e.Number), appendSlot(nil, &e.Slot), nil); err != nil {
			return fmt.Errorf("snapshot index: %w", err)
		}
	}
	return nil
}

// recount updates the usage counts for a block of an entry that has moved from was to now. In a span of entries with
// the same location, only the newest counts. Two spans merge when both move to the same location.
func (m *Mover) recount(was, newerWas, now, newerNow Loc) {
	before, after := was != (Loc{}) && was != newerWas, now != (Loc{}) && now != newerNow
	if before && after && was == now {
		return
	}
	if before {
		m.usage.removeBlock(was.Pack)
	}
	if after {
		m.usage.addBlock(now.Pack)
	}
}

// Commit applies the moves. They are visible on return, also to Entries, and durable after Sync.
func (m *Mover) Commit() error {
	err := m.usage.write(m.batch)
	if err == nil {
		err = m.batch.Commit(pebble.NoSync)
	}
	if err = errors.Join(err, m.Close()); err != nil {
		return fmt.Errorf("snapshot index: move: %w", err)
	}
	m.d.Packs.apply(m.usage)
	clear(m.usage)
	if m.r, err = m.d.NewReader(); err == nil {
		m.batch = m.d.db.NewBatch()
	}
	return err
}

// Close closes m and discards the uncommitted moves.
func (m *Mover) Close() error {
	var err error
	if m.batch != nil {
		err = m.batch.Close()
	}
	if m.r != nil {
		err = errors.Join(err, m.r.Close())
	}
	m.batch, m.r = nil, nil
	return err
}
