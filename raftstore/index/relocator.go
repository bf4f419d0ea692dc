package index

import (
	"cmp"
	"errors"
	"fmt"

	"github.com/cockroachdb/pebble/v2"

	"github.com/weirstor/weir/raftstore/packs/storepack"
)

// Entry is the state of a slot from point Number until the next Entry.
type Entry struct {
	Number uint64
	Slot   Slot
}

// Relocator updates the block locations in entries, so that a store pack can be emptied. Nothing else
// may write entries of the same volumes between Entries and Commit. A Relocator is not safe for
// concurrent use.
type Relocator struct {
	d       *DB
	r       *Reader
	batch   writeBatch
	usage   usageDelta
	entries []Entry
}

// NewRelocator returns a Relocator that sees what was committed before the call.
func (d *DB) NewRelocator() (*Relocator, error) {
	r, err := d.NewReader()
	if err != nil {
		return nil, err
	}
	return &Relocator{d: d, r: r, batch: d.db.NewBatch(), usage: usageDelta{}}, nil
}

// Entries returns the slot's whole history, newest first, as of the Relocator's creation or last
// Commit. The result is valid until the next method call.
func (m *Relocator) Entries(volume uint32, slot uint64) ([]Entry, error) {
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

// Relocate rewrites the block locations in all entries of a slot according to the map to. The new
// locations must have whole blocks, and must already be durable. Relocate may be called only once per
// slot.
func (m *Relocator) Relocate(volume uint32, slot uint64, to map[Loc]Loc) error {
	return m.RelocateWithDeltas(volume, slot, to, nil)
}

// DeltaLoc is the new location of a block that is stored as a delta.
type DeltaLoc struct {
	Loc  Loc
	Base Loc // ignored if the block already is a delta, because its base may have moved meanwhile
}

// relocate gives b the new locations of its content and its base. A base never moves to a bucket, which
// has only whole blocks.
func (b *Block) relocate(whole map[Loc]Loc, deltas map[Loc]DeltaLoc) {
	if next, ok := whole[b.Loc]; ok {
		b.Loc, b.Base = next, Loc{}
	} else if next, ok := deltas[b.Loc]; ok {
		b.Loc, b.Base = next.Loc, cmp.Or(b.Base, next.Base)
	}
	if next, ok := whole[b.Base]; ok && b.IsDelta() && !storepack.IsShared(next.Pack) {
		b.Base = next
	}
}

// RelocateWithDeltas is like Relocate, and also moves blocks to deltas. None of those blocks may be a base.
func (m *Relocator) RelocateWithDeltas(volume uint32, slot uint64, whole map[Loc]Loc, deltas map[Loc]DeltaLoc) error {
	entries, err := m.Entries(volume, slot)
	if err != nil {
		return err
	}

	var older, olderNow Slot // the next older entry, before and after the move
	for k := len(entries) - 1; k >= 0; k-- {
		e := &entries[k]
		was := e.Slot
		for i := range e.Slot {
			if was[i].Loc == (Loc{}) {
				continue
			}
			e.Slot[i].relocate(whole, deltas)
			for form := range forms {
				m.recount(was[i].Locs()[form], older[i].Locs()[form], e.Slot[i].Locs()[form], olderNow[i].Locs()[form])
			}
		}

		older, olderNow = was, e.Slot
		if e.Slot == was {
			continue
		}
		if err := m.batch.Set(appendSlotKey(nil, volume, slot, e.Number), appendSlot(nil, &e.Slot), nil); err != nil {
			return fmt.Errorf("snapshot index: %w", err)
		}
	}

	return nil
}

// recount updates the usage counts for a block of an entry that has moved from was to now. In a
// span of entries with the same location, only the oldest counts. Two spans merge when both move to
// the same location.
func (m *Relocator) recount(was, olderWas, now, olderNow Loc) {
	before, after := was != (Loc{}) && was != olderWas, now != (Loc{}) && now != olderNow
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
func (m *Relocator) Commit() error {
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
func (m *Relocator) Close() error {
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
