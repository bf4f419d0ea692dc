package index

import (
	"encoding/binary"
	"errors"
	"fmt"

	"github.com/RoaringBitmap/roaring/v2/roaring64"
	"github.com/cockroachdb/pebble/v2"

	"github.com/weirstor/weir/intercept/ident"
)

// Neighbours returns the points between which a point with the given number would be inserted.
// before is nil if there is no earlier point. It first completes the interrupted removals at that
// place. Nothing else may write entries of the group meanwhile.
func (d *DB) Neighbours(g ident.GroupID, number uint64) (before, next *Point, err error) {
	own, err := d.Points.anyPoint(g, number)
	switch {
	case errors.Is(err, ErrNoPoint):
	case err != nil:
		return nil, nil, err
	case !own.Forgetting:
		return nil, nil, fmt.Errorf("snapshot index: group %s already has point %d", g, number)
	default:
		if err := d.Forget(g, number, nil); err != nil {
			return nil, nil, err
		}
	}

	for {
		before, next, err = d.Points.neighbours(g, number)
		switch {
		case err != nil:
		case next == nil:
			err = fmt.Errorf("%w: group %s has none after number %d", ErrNoPoint, g, number)
		case next.Forgetting:
			err = d.Forget(g, next.Number, nil)
		case before != nil && before.Forgetting:
			err = d.Forget(g, before.Number, nil)
		default:
			return before, next, nil
		}

		if err != nil {
			return nil, nil, err
		}
	}
}

// Insertion adds a point between two stored ones, without changing the content of any other point.
//
// Until Commit, the point's record is marked as being forgotten. Lookups therefore do not find the
// point, and Forget removes all that an interrupted Insertion has written. The caller must keep the
// point and its neighbours from being forgotten, and must exclude the other writers of the group's
// entries during BeginInsert, Put and Commit. Those writers may run between the calls.
type Insertion struct {
	d            *DB
	point        Point
	before, next *Point
	lastFound    map[uint32]uint64 // the last result of earlierUse, by volume number
}

// BeginInsert starts the insertion of p between the results of Neighbours. It sets the numbers of
// p's volumes. It returns storepack.ErrFull if the disk has no space for new points.
func (d *DB) BeginInsert(p, before, next *Point) (*Insertion, error) {
	if err := d.Full(); err != nil {
		return nil, err
	}

	for i := range p.Volumes {
		number, err := d.numberBetween(p, p.Volumes[i].ID, before, next)
		if err != nil {
			return nil, err
		}
		p.Volumes[i].Number = number
	}

	n := &Insertion{d: d, point: *p, before: before, next: next, lastFound: map[uint32]uint64{}}
	n.point.Forgetting = true
	b := d.db.NewBatch()
	err := b.Set(pointKey(p.Group, p.Number), EncodePoint(&n.point), nil)
	if err == nil {
		err = d.Volumes.nameVolumes(b, p)
	}
	if err == nil {
		err = b.Commit(pebble.NoSync)
	}
	err = errors.Join(err, b.Close())
	if err != nil {
		return nil, fmt.Errorf("snapshot index: %w", err)
	}

	d.Volumes.namedVolumes(p)
	d.Volumes.noteInserted(p)
	d.Points.recorded(p.Group, p.Number, true)
	return n, d.checkNotLost()
}

// numberBetween returns the number that a volume gets at the inserted point p. The next point's
// number takes precedence, because the two points can then share entries.
func (d *DB) numberBetween(p *Point, id ident.VolumeID, before, next *Point) (uint32, error) {
	if v := next.Find(id); v != nil {
		return v.Number, nil
	}
	if before == nil || before.Find(id) == nil {
		return d.Volumes.NewNumber()
	}

	// Put hides the new entries only from the next point. A later point with the same number would
	// see them.
	number := before.Find(id).Number
	later, err := d.Points.laterUse(p.Group, number, p.Number)
	if err != nil || later == 0 {
		return number, err
	}
	return d.Volumes.NewNumber()
}

// floor returns the number of the previous point, or 0.
func (n *Insertion) floor() uint64 {
	if n.before == nil {
		return 0
	}
	return n.before.Number
}

// earlierUse returns the nearest earlier point that has v under the same number, or 0. Unlike a
// neighbour, that point can be forgotten between two calls, and the search then continues from it.
func (n *Insertion) earlierUse(v *Volume) (earlier uint64, err error) {
	from, searched := n.lastFound[v.Number]
	if !searched {
		from = n.floor()
	}

	if earlier, err = n.d.Points.earlierUse(n.point.Group, v, from+1, n.d.Volumes.firstUse(v.Number)); err == nil {
		n.lastFound[v.Number] = earlier
	}
	return earlier, err
}

// Continues reports whether the previous point has the volume under the same number.
func (n *Insertion) Continues(v *Volume) bool { return n.before.has(v) }

// Required returns the slots of a volume that the caller must pass to Put, unless Current reports
// that they have their own, correct entry.
//
// Forget assumes that each slot in the lists of changed slots between two points has an entry
// between them. If the volume does not continue, those lists are gone, and Put must see every slot
// to write them again.
func (n *Insertion) Required(r *Reader, v *Volume) (*roaring64.Bitmap, error) {
	if n.Continues(v) {
		return n.d.Changed(v.Number, n.floor(), n.point.Number)
	}
	return r.Slots(v.Number, n.next.Number)
}

// Current sets s to the state that a slot has at the point unless it is passed to Put. own reports
// that a point after the previous one has written that state, which then lasts until the next
// point.
func (n *Insertion) Current(r *Reader, v *Volume, slot uint64, s *Slot) (own bool, err error) {
	written, err := r.Lookup(v.Number, slot, n.point.Number, s)
	return written > n.floor(), err
}

// Later sets s to the state of a slot at the next point, and returns the number of the entry that
// has this state after a Put.
func (n *Insertion) Later(r *Reader, v *Volume, slot uint64, s *Slot) (number uint64, err error) {
	number, err = r.Lookup(v.Number, slot, n.next.Number, s)
	if number <= n.point.Number {
		number = n.next.Number
	}
	return number, err
}

// SlotChange gives some blocks of a slot their state at an inserted point.
type SlotChange struct {
	Slot    uint64
	Changed uint16 // bit i is set if Blocks[i] applies; the other blocks stay as Current reports them
	Blocks  Slot
}

// Put writes the entries for slots of one volume. The frames of the changed blocks must be durable.
// blocks and bytes are the number of those blocks that have content, and the size of their frames.
// Put may be called only once for each slot.
func (n *Insertion) Put(v *Volume, changes []SlotChange, blocks, bytes int64) (err error) {
	r, err := n.d.NewReader()
	if err != nil {
		return err
	}

	w := &insertBatch{
		Insertion: n,
		volume:    v,
		r:         r,
		batch:     n.d.db.NewBatch(),
		usage:     usageDelta{},
		lists:     map[uint64][]uint64{},
	}
	defer func() { err = errors.Join(err, r.Close(), w.batch.Close()) }()

	if w.earlier, err = n.earlierUse(v); err != nil {
		return err
	}

	w.size[Whole] = sizeDelta{fresh: blocks, bytes: bytes}
	for i := range changes {
		if err := w.put(&changes[i]); err != nil {
			return fmt.Errorf("snapshot index: %w", err)
		}
	}

	return w.commit()
}

// Commit makes the point durable and visible.
func (n *Insertion) Commit() error {
	d, p := n.d, &n.point
	for _, v := range p.Volumes {
		if err := d.Digests.rewind(v.Number, n.floor()); err != nil {
			return err
		}
	}

	p.Forgetting = false
	b := d.db.NewBatch()
	serial, err := d.mark.add(b, p.Group)
	if err == nil {
		err = b.Set(pointKey(p.Group, p.Number), EncodePoint(p), nil)
	}
	if err == nil {
		err = b.Set(identityKey(p.Point), binary.BigEndian.AppendUint64(nil, p.Number), nil)
	}
	if err == nil { // if p was stored before as a branch, a rebuild must now use the new record
		err = b.Delete(keptKey(keyBranch, p.Group, p.Number), nil)
	}
	if err == nil {
		err = b.Commit(pebble.Sync)
	}
	if err := errors.Join(err, b.Close()); err != nil {
		return fmt.Errorf("snapshot index: commit: %w", err)
	}
	if err := d.checkNotLost(); err != nil {
		return err
	}

	d.mark.durable(serial)
	return nil
}

// insertBatch is the state of one call of Insertion.Put.
type insertBatch struct {
	*Insertion
	volume  *Volume
	earlier uint64 // see earlierUse
	r       *Reader
	batch   writeBatch
	usage   usageDelta
	size    sizeChanges
	lists   map[uint64][]uint64 // the slots to add to the lists of changed slots, by point number
}

// put writes the entry of one slot. If the next point has no entry of its own for the slot, it gets
// one with its present state.
func (w *insertBatch) put(c *SlotChange) error {
	volume, number := w.volume.Number, w.point.Number
	var older, was, later Slot
	if _, err := w.r.find(volume, c.Slot, w.earlier, &older); err != nil {
		return err
	}

	written, err := w.r.Lookup(volume, c.Slot, number, &was)
	if err != nil {
		return err
	}

	now := was
	for i := range now {
		if c.Changed>>i&1 != 0 {
			now[i] = c.Blocks[i]
		}
	}

	if written > w.earlier { // no point would see this entry any more
		if err := w.batch.Delete(appendSlotKey(nil, volume, c.Slot, written), nil); err != nil {
			return err
		}
		if err := w.batch.Delete(digestsKey(volume, c.Slot, written), nil); err != nil {
			return err
		}
	}

	if err := w.set(c.Slot, number, &now); err != nil {
		return err
	}

	w.recount(&was, &older, &now, &older)
	if !w.next.has(w.volume) {
		return nil
	}

	writtenLater, err := w.r.Lookup(volume, c.Slot, w.next.Number, &later)
	if err != nil {
		return err
	}

	w.recount(&later, &was, &later, &now)
	switch {
	case writtenLater <= number && now != was:
		return w.set(c.Slot, w.next.Number, &later)
	case writtenLater > number && !w.Continues(w.volume):
		w.lists[writtenLater] = append(w.lists[writtenLater], c.Slot)
	}

	return nil
}

// set writes an entry, and lists its slot as changed by its point.
func (w *insertBatch) set(slot, number uint64, s *Slot) error {
	w.lists[number] = append(w.lists[number], slot)
	return w.batch.Set(appendSlotKey(nil, w.volume.Number, slot, number), appendSlot(nil, s), nil)
}

// recount updates the usage counts for an entry that changes from was to now, while the entry
// before it changes from olderWas to olderNow. A location counts for an entry unless the entry
// before it has the same one.
func (w *insertBatch) recount(was, olderWas, now, olderNow *Slot) {
	for i := range was {
		for form := range forms {
			removed, added := was[i].Locs()[form], now[i].Locs()[form]
			if removed == olderWas[i].Locs()[form] {
				removed = Loc{}
			}
			if added == olderNow[i].Locs()[form] {
				added = Loc{}
			}
			if removed == added {
				continue
			}

			if removed != (Loc{}) {
				w.usage.removeBlock(removed.Pack)
				w.size[form].dead++
			}

			if added != (Loc{}) {
				w.usage.addBlock(added.Pack)
				w.size[form].born++
			}
		}
	}
}

func (w *insertBatch) commit() error {
	for number, slots := range w.lists {
		part, err := w.d.nextPart(w.volume.Number, number)
		if err != nil {
			return err
		}
		if _, err := putChanged(w.batch, w.volume.Number, number, part, slots); err != nil {
			return err
		}
	}

	if err := w.usage.write(w.batch); err != nil {
		return err
	}
	if err := w.batch.Commit(pebble.NoSync); err != nil {
		return fmt.Errorf("snapshot index: commit: %w", err)
	}
	if err := w.d.checkNotLost(); err != nil {
		return err
	}

	w.d.Packs.apply(w.usage)
	w.d.Sizes.apply(w.point.Group, w.size)
	return nil
}
