package index

import (
	"errors"
	"fmt"

	"github.com/cockroachdb/pebble/v2"

	"github.com/weirstor/weir/intercept/ident"
)

// forgetBatch is the number of entries removed with one batch.
const forgetBatch = 4096

// entryRemover removes entries and subtracts the blocks that become unreferenced from the usage
// counts. It deletes key by key: range deletions for successive points would overlap, and every
// reader would pay a cost quadratic in their number.
type entryRemover struct {
	d     *DB
	group ident.GroupID
	r     *Reader
	lists iterator // from newLists; sees the lists as they were when the removal started
	batch writeBatch
	usage usageDelta
	count int
	size  sizeChanges
	a     neighbourhood
}

func (d *DB) newEntryRemover(g ident.GroupID) (*entryRemover, error) {
	lists, err := d.newLists()
	if err != nil {
		return nil, err
	}
	e := &entryRemover{d: d, group: g, lists: lists, usage: usageDelta{}}
	if err := e.renew(); err != nil {
		return nil, errors.Join(err, lists.Close())
	}
	return e, nil
}

// renew starts a new batch, and a new Reader that sees the removals so far.
func (e *entryRemover) renew() (err error) {
	if e.r, err = e.d.NewReader(); err == nil {
		e.batch = e.d.db.NewBatch()
	}
	return err
}

// loadNeighbours loads the slot's entry that is visible at point number and, if that entry was
// written above floor, its neighbours. Every entry is visible at some point, so the older neighbour
// is found by a lookup at the preceding point. Stepping the iterator instead would scan the
// tombstones of all forgotten entries in between.
func (e *entryRemover) loadNeighbours(volume uint32, slot, number, floor uint64) (err error) {
	a := &e.a
	*a = neighbourhood{}
	if a.number, err = e.r.find(volume, slot, number, &a.entry); err != nil || a.number <= floor {
		return err
	}

	below, err := e.d.Points.below(e.group, a.number)
	if err == nil {
		_, err = e.r.find(volume, slot, below, &a.older)
	}
	if err == nil {
		err = e.r.next(volume, slot, a.number, &a.newer)
	}
	return err
}

// forgetEntry removes the slot's entry that is visible at point number, if it was written above
// floor. A block keeps its location until it changes, so it becomes unreferenced unless the older
// or newer entry has the same location.
func (e *entryRemover) forgetEntry(volume uint32, slot, number, floor uint64) error {
	if err := e.loadNeighbours(volume, slot, number, floor); err != nil {
		return err
	}
	if e.a.number <= floor {
		return nil
	}

	for i := range e.a.entry {
		for form, at := range e.a.entry[i].Locs() {
			older, newer := e.a.older[i].Locs()[form], e.a.newer[i].Locs()[form]
			if at != (Loc{}) && at != older && at != newer {
				e.usage.removeBlock(at.Pack)
				e.size[form].dead++
			}
			if older != (Loc{}) && older == newer && at != older { // the block had returned: its two spans merge
				e.usage.removeBlock(older.Pack)
				e.size[form].dead++
			}
		}
	}

	if e.d.Digests.used.Load() {
		if err := e.batch.Delete(digestsKey(volume, slot, e.a.number), nil); err != nil {
			return fmt.Errorf("snapshot index: %w", err)
		}
	}

	return e.remove(appendSlotKey(nil, volume, slot, e.a.number))
}

// remove adds the deletion of key to the batch, and commits the batch when it is full.
func (e *entryRemover) remove(key []byte) error {
	if err := e.batch.Delete(key, nil); err != nil {
		return fmt.Errorf("snapshot index: %w", err)
	}
	if e.count++; e.count%forgetBatch != 0 {
		return nil
	}
	if err := e.commit(); err != nil {
		return err
	}
	return e.renew()
}

// forgetWritten calls forgetEntry for each slot that was written by points with numbers in (from,
// to].
func (e *entryRemover) forgetWritten(volume uint32, from, to, number, floor uint64) error {
	slots, err := changed(e.lists, volume, from, to)
	if err != nil {
		return err
	}
	for it := slots.Iterator(); it.HasNext() && err == nil; {
		err = e.forgetEntry(volume, it.Next(), number, floor)
	}
	return err
}

// forgetLists removes the lists of changed slots of the points from first to last.
func (e *entryRemover) forgetLists(volume uint32, first, last uint64) error {
	e.lists.SetBounds(changedKey(volume, first, 0), changedKey(volume, last+1, 0))
	for ok := e.lists.First(); ok; ok = e.lists.Next() {
		if err := e.remove(e.lists.Key()); err != nil {
			return err
		}
	}
	if err := e.lists.Error(); err != nil {
		return fmt.Errorf("snapshot index: %w", err)
	}
	return nil
}

// commit applies the removals so far.
func (e *entryRemover) commit() error {
	err := e.usage.write(e.batch)
	if err == nil {
		err = e.batch.Commit(pebble.NoSync)
	}
	if err = errors.Join(err, e.closeBatch()); err != nil {
		return fmt.Errorf("snapshot index: forget: %w", err)
	}

	e.d.Packs.apply(e.usage)
	clear(e.usage)
	e.d.Sizes.apply(e.group, e.size)
	e.size = sizeChanges{}
	return nil
}

// finish commits the remaining removals and closes e.
func (e *entryRemover) finish() error { return errors.Join(e.commit(), e.close()) }

// close closes e and discards the uncommitted removals.
func (e *entryRemover) close() error { return errors.Join(e.closeBatch(), e.lists.Close()) }

func (e *entryRemover) closeBatch() error {
	var err error
	if e.batch != nil {
		err = e.batch.Close()
	}
	if e.r != nil {
		err = errors.Join(err, e.r.Close())
	}
	e.batch, e.r = nil, nil
	return err
}

// Forget removes a point and every entry that is visible at no other point of the group. It refuses
// the newest point; see ForgetLast. Lookups of the point fail from the start of the call. If hidden
// is not nil, it is called once they do, and before any entry is removed.
//
// The removal is not durable until Sync. If a crash interrupts it, Numbers reports the point as
// being forgotten, and calling Forget again completes it. Afterwards, TakeDead returns the store
// packs that are no longer needed.
func (d *DB) Forget(g ident.GroupID, number uint64, hidden func()) error {
	return d.forget(g, number, false, hidden)
}

// ForgetLast is like Forget, but also accepts the newest point. It is for groups that the node no
// longer stores.
func (d *DB) ForgetLast(g ident.GroupID, number uint64, hidden func()) error {
	return d.forget(g, number, true, hidden)
}

// finishForgetLast completes interrupted ForgetLast calls, whose points lie above the newest kept
// point.
func (d *DB) finishForgetLast(g ident.GroupID) error {
	for {
		p, err := d.Points.Newest(g)
		if errors.Is(err, ErrNoPoint) {
			return nil
		}
		if err != nil || !p.Forgetting {
			return err
		}
		if err := d.ForgetLast(g, p.Number, nil); err != nil {
			return err
		}
	}
}

func (d *DB) forget(g ident.GroupID, number uint64, last bool, hidden func()) error {
	p, err := d.Points.anyPoint(g, number)
	if err != nil {
		return fmt.Errorf("forget: %w", err)
	}
	if newest, err := d.Points.isNewest(g, number); err != nil || newest && !last {
		return errors.Join(err, fmt.Errorf("forget point %d of group %s: it is the newest", number, g))
	}

	before, next, err := d.Points.neighbours(g, number)
	if err != nil {
		return err
	}
	if err := d.Points.beginForget(p); err != nil {
		return err
	}
	if hidden != nil {
		hidden()
	}
	if err := d.forgetVolumes(p, before, next); err != nil {
		return fmt.Errorf("forget point %d of group %s: %w", number, g, err)
	}

	d.Points.recorded(g, number, false)
	return nil
}

// forgetVolumes removes the entries that are visible only at p. The last batch also removes p's
// record.
func (d *DB) forgetVolumes(p, before, next *Point) error {
	e, err := d.newEntryRemover(p.Group)
	if err != nil {
		return err
	}

	firstUses := map[uint32]uint64{}
	for i := range p.Volumes {
		v := &p.Volumes[i]
		uses, err := d.usesAround(p, v, before, next)
		if err == nil {
			err = e.forgetVolume(v.Number, p.Number, uses)
		}
		if err != nil {
			return errors.Join(err, e.close())
		}

		if uses.earlier == 0 {
			firstUses[v.Number] = uses.end
		}
	}

	if next == nil {
		if err := e.removeKept(p, before); err != nil {
			return errors.Join(err, e.close())
		}
	}
	if err := e.remove(pointKey(p.Group, p.Number)); err != nil {
		return errors.Join(err, e.close())
	}
	if err := e.finish(); err != nil {
		return err
	}

	d.Volumes.setFirstUses(firstUses)
	return nil
}

// volumeUses are the nearest other points that have a volume's number. They need not be adjacent: a
// point that lacks the number can be inserted between two that have it, and a rebuild can bring a
// deleted one back there.
type volumeUses struct {
	earlier, later uint64 // 0: there is none
	end            uint64 // later, or else the next point, or else the point itself
}

// usesAround returns the uses of v's number around p, whose neighbours are before and next.
func (d *DB) usesAround(p *Point, v *Volume, before, next *Point) (u volumeUses, err error) {
	u.end = p.Number
	if before.has(v) {
		u.earlier = before.Number
	} else if u.earlier, err = d.Points.earlierUse(p.Group, v, p.Number, d.Volumes.firstUse(v.Number)); err != nil {
		return u, err
	}

	if next.has(v) {
		u.later = next.Number
	} else if u.later, err = d.Points.laterUse(p.Group, v.Number, p.Number); err != nil {
		return u, err
	}

	if next != nil {
		u.end = max(next.Number, u.later)
	}
	return u, nil
}

// forgetVolume removes a volume's entries that are visible only at point number. These are the
// entries written after its earlier use, in slots that are overwritten by its later use, or in all
// slots if it has no later use. The lists of changed slots are removed with the volume's oldest
// point, because nothing older remains to compare with.
func (e *entryRemover) forgetVolume(volume uint32, number uint64, uses volumeUses) (err error) {
	if uses.later != 0 {
		err = e.forgetWritten(volume, number, uses.later, number, uses.earlier)
	} else {
		err = e.forgetAll(volume, number, uses.earlier)
	}

	if err != nil || uses.earlier != 0 {
		return err
	}
	return e.forgetLists(volume, e.d.Volumes.firstUse(volume), uses.end)
}

func (e *entryRemover) forgetAll(volume uint32, number, floor uint64) error {
	r, err := e.d.NewReader()
	if err != nil {
		return err
	}

	var s Slot
	slot, ok, err := r.Next(volume, 0, number, &s)
	for ; ok && err == nil; slot, ok, err = r.Next(volume, slot+1, number, &s) {
		if err = e.forgetEntry(volume, slot, number, floor); err != nil {
			break
		}
	}

	return errors.Join(err, r.Close())
}
