package index

import (
	"errors"
	"fmt"

	"github.com/cockroachdb/pebble/v2"

	"github.com/weirstor/weir/intercept/ident"
)

// forgetBatch is the number of entries removed with one batch.
const forgetBatch = 4096

// entryRemover removes entries and counts off the blocks that die with them. The batch says so key by key: a deletion of a range for every
// point would overlap with those before it, and each reader would pay for all pairs of them.
type entryRemover struct {
	d     *DB
	group ident.GroupID
	r     *Reader
	lists *pebble.Iterator // of newLists, as they were in the beginning
	batch *pebble.Batch
	usage usageDelta
	count int
	size  sizeDelta
	a     around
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

// renew begins a batch, with a Reader that sees what is left.
func (e *entryRemover) renew() (err error) {
	if e.r, err = e.d.NewReader(); err == nil {
		e.batch = e.d.db.NewBatch()
	}
	return err
}

// lookAround finds the entry of the slot that is visible at the point with the number, and its neighbours if it was written above
// floor. A point sees each entry, so the one before is what the point before that entry sees: to step there would be to pass the
// remains of all that were forgotten in between.
func (e *entryRemover) lookAround(volume uint32, slot, number, floor uint64) (err error) {
	a := &e.a
	*a = around{}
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

// forgetEntry removes the entry of the slot that is visible at the point with the number if it was written above floor.
// A block dies with the entry unless the entry before or the one after has it at the same location too: a block keeps its
// location as long as it is not changed.
func (e *entryRemover) forgetEntry(volume uint32, slot, number, floor uint64) error {
	if err := e.lookAround(volume, slot, number, floor); err != nil {
		return err
	}
	if e.a.number <= floor {
		return nil
	}
	for i := range e.a.entry {
		at, older, newer := e.a.entry[i].Loc, e.a.older[i].Loc, e.a.newer[i].Loc
		if at != (Loc{}) && at != older && at != newer {
			e.usage.dead(at.Pack)
			e.size.dead++
		}
		if older != (Loc{}) && older == newer && at != older { // it had come back: two stretches become one
			e.usage.dead(older.Pack)
			e.size.dead++
		}
	}
	return e.remove(appendSlotKey(nil, volume, slot, e.a.number))
}

// remove has the batch delete a key.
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

// forgetWritten forgets what is visible at the point with the number of the slots that points above from, up to and including to, have
// written.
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

// commit applies what was forgotten so far.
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
	e.size = sizeDelta{}
	return nil
}

// finish applies the rest and ends the use of e.
func (e *entryRemover) finish() error { return errors.Join(e.commit(), e.close()) }

// close ends the use of e, without what was forgotten since the last commit.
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

// Forget removes the point and every entry that no other point of the group sees. The newest point of a group is only
// forgotten by ForgetLast. The point can not be looked up from the beginning of the call on; a Forget that a crash cut off is
// completed by calling it again, and Numbers tells of it. Nothing of it is durable before Sync. TakeDead tells which
// store packs are not needed any more. hidden, if not nil, is called when lookups do not find the point any more and
// before anything that it sees is removed.
func (d *DB) Forget(g ident.GroupID, number uint64, hidden func()) error {
	return d.forget(g, number, false, hidden)
}

// ForgetLast is Forget for the newest point of a group that the node does not store any more, too.
func (d *DB) ForgetLast(g ident.GroupID, number uint64, hidden func()) error {
	return d.forget(g, number, true, hidden)
}

// finishForgetLast removes the points above the newest kept one that ForgetLast has left half.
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

// forgetVolumes removes the entries that only the point sees, and its record with the last of them.
func (d *DB) forgetVolumes(p, before, next *Point) error {
	e, err := d.newEntryRemover(p.Group)
	if err != nil {
		return err
	}
	for i := range p.Volumes {
		if err := e.forgetVolume(&p.Volumes[i], p.Number, before, next); err != nil {
			return errors.Join(err, e.close())
		}
	}
	if err := e.remove(pointKey(p.Group, p.Number)); err != nil {
		return errors.Join(err, e.close())
	}
	if err := e.finish(); err != nil {
		return err
	}
	d.Volumes.forgot(p, before)
	return nil
}

// forgetVolume removes the entries of a volume that only the point with the number sees. Of a slot that was written again up to the
// next point those are the ones above the point before; of a volume that the next point lacks, all of those. The lists of changed slots
// go with the volume's oldest point: what that one has is not compared with anything older.
func (e *entryRemover) forgetVolume(v *Volume, number uint64, before, next *Point) error {
	floor, end := uint64(0), number
	if before != nil {
		floor = before.Number
	}
	if next != nil {
		end = next.Number
	}
	var err error
	if next.has(v) {
		err = e.forgetWritten(v.Number, number, end, number, floor)
	} else {
		err = e.forgetAll(v.Number, number, floor)
	}
	if err != nil || before.has(v) {
		return err
	}
	first := uint64(0)
	if e.d.Volumes.hasShortLists(v.Number) {
		first = number
	}
	return e.forgetLists(v.Number, first, end)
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
