package index

import (
	"encoding/binary"
	"errors"
	"fmt"
	"slices"

	"github.com/cockroachdb/pebble/v2"

	"github.com/weirstor/weir/intercept/ident"
)

// PointWriter writes the entries of one new point. They take effect together at Commit. Lookups at
// older points never see them. A PointWriter is not safe for concurrent use.
type PointWriter struct {
	d      *DB
	group  ident.GroupID
	number uint64
	batch  writeBatch
	usage  usageDelta
	size   sizeChanges
	key    []byte // scratch
	value  []byte // scratch

	changed map[uint32][]uint64 // slots since the last Flush, by volume
	parts   map[uint32]uint32   // parts of the lists of changed slots written so far, by volume
	flushed bool
}

// Begin starts a PointWriter for a point whose number must be higher than all others in the group.
// It first cleans up after an unfinished PointWriter or an interrupted ForgetLast of the group. It
// returns storepack.ErrFull if the disk has no space for new points.
func (d *DB) Begin(g ident.GroupID, number uint64) (*PointWriter, error) {
	if err := d.Full(); err != nil {
		return nil, err
	}
	if err := d.ForgetUnfinished(g); err != nil {
		return nil, fmt.Errorf("remove an unfinished point of group %s: %w", g, err)
	}
	if err := d.finishForgetLast(g); err != nil {
		return nil, err
	}

	return &PointWriter{
		d:       d,
		group:   g,
		number:  number,
		batch:   d.db.NewBatch(),
		usage:   usageDelta{},
		changed: map[uint32][]uint64{},
		parts:   map[uint32]uint32{},
	}, nil
}

// PutSlot writes s as the slot's state at the new point. older is the slot at the previous point.
// own is the state that this PointWriter has already flushed for the slot, or nil. PutSlot may be
// called only once per slot between two Flushes.
func (k *PointWriter) PutSlot(volume uint32, slot uint64, older, own, s *Slot) error {
	if own == nil {
		own = &noSlot
	}

	for i := range s {
		if s[i] == older[i] && own == &noSlot {
			continue
		}

		for form, now := range s[i].Locs() {
			before, mine := older[i].Locs()[form], own[i].Locs()[form]
			if now != (Loc{}) && now != before && now != mine {
				k.usage.addBlock(now.Pack)
				k.size[form].born++
			}
			if mine != (Loc{}) && mine != before && mine != now {
				k.usage.removeBlock(mine.Pack)
				k.size[form].dead++
			}
		}
	}

	k.key = appendSlotKey(k.key[:0], volume, slot, k.number)
	k.value = appendSlot(k.value[:0], s)
	if err := k.batch.Set(k.key, k.value, nil); err != nil {
		return fmt.Errorf("snapshot index: %w", err)
	}

	k.changed[volume] = append(k.changed[volume], slot)
	return nil
}

// RecordWritten records how many of the blocks passed to PutSlot were newly written to store packs,
// and their size in bytes.
func (k *PointWriter) RecordWritten(blocks, bytes int64) {
	k.size[Whole].fresh += blocks
	k.size[Whole].bytes += bytes
}

// Len returns the size in bytes of the entries added since the last Flush.
func (k *PointWriter) Len() int { return k.batch.Len() }

// Flush commits the entries added so far, so that a new Reader sees them at the new point. It does
// not make them durable.
func (k *PointWriter) Flush() error {
	if err := k.putLists(); err != nil {
		return err
	}

	volumes := make([]uint32, 0, len(k.parts))
	for v := range k.parts {
		volumes = append(volumes, v)
	}

	slices.Sort(volumes)
	if err := k.batch.Set(intakeKey(k.group), encodeIntake(k.number, volumes), nil); err != nil {
		return fmt.Errorf("snapshot index: %w", err)
	}

	k.flushed = true
	return k.commit(pebble.NoSync)
}

func (k *PointWriter) putLists() error {
	for v, slots := range k.changed {
		next, err := putChanged(k.batch, v, k.number, k.parts[v], slots)
		if err != nil {
			return err
		}
		k.parts[v] = next
	}
	clear(k.changed)
	return nil
}

func (k *PointWriter) commit(o *pebble.WriteOptions) error {
	if err := k.usage.write(k.batch); err != nil {
		return err
	}
	if err := k.batch.Commit(o); err != nil {
		return fmt.Errorf("snapshot index: commit: %w", err)
	}
	if err := k.d.checkNotLost(); err != nil {
		return err
	}

	k.d.Packs.apply(k.usage)
	clear(k.usage)
	k.d.Sizes.apply(k.group, k.size)
	k.size = sizeChanges{}

	if err := k.batch.Close(); err != nil {
		return fmt.Errorf("snapshot index: %w", err)
	}

	k.batch = k.d.db.NewBatch()
	return nil
}

// Commit makes the point and all of its entries durable and visible, and ends the PointWriter. p
// must have the PointWriter's group and number. The frames that the entries refer to must already
// be durable.
func (k *PointWriter) Commit(p *Point) error {
	if p.Group != k.group || p.Number != k.number {
		return fmt.Errorf("snapshot index: point %d of group %s is not the one being ingested, which is %d of %s", p.Number, p.Group,
			k.number, k.group)
	}

	if err := k.putLists(); err != nil {
		return err
	}

	number := binary.BigEndian.AppendUint64(nil, p.Number)
	serial, err := k.d.mark.add(k.batch, p.Group)
	if err == nil {
		err = k.batch.Set(pointKey(p.Group, p.Number), EncodePoint(p), nil)
	}
	if err == nil {
		err = k.batch.Set(identityKey(p.Point), number, nil)
	}
	if err == nil {
		err = k.d.Volumes.nameVolumes(k.batch, p)
	}
	if err == nil {
		err = k.d.Points.keepStoredBranch(k.batch, p)
	}
	if err == nil && k.flushed {
		err = k.batch.Delete(intakeKey(k.group), nil)
	}
	if err != nil {
		return fmt.Errorf("snapshot index: %w", err)
	}
	if err := k.commit(pebble.Sync); err != nil {
		return err
	}

	k.d.mark.durable(serial)
	k.d.Volumes.namedVolumes(p)
	k.d.Points.recorded(p.Group, p.Number, true)
	return k.batch.Close()
}

// Abort ends the PointWriter and removes what it has written.
func (k *PointWriter) Abort() error {
	if err := k.batch.Close(); err != nil {
		return fmt.Errorf("snapshot index: %w", err)
	}
	if !k.flushed {
		return nil
	}
	return k.d.ForgetUnfinished(k.group)
}

// encodeIntake encodes the record of an unfinished point, which lists the volumes that the point
// has written.
func encodeIntake(number uint64, volumes []uint32) []byte {
	b := binary.AppendUvarint(nil, number)
	b = binary.AppendUvarint(b, uint64(len(volumes)))
	for _, v := range volumes {
		b = binary.AppendUvarint(b, uint64(v))
	}
	return b
}

func decodeIntake(b []byte) (number uint64, volumes []uint32, err error) {
	d := fields{b: b}
	number = d.uvarint()
	for n := d.below(2*VolumesMax + 1); n > 0 && d.err == nil; n-- {
		volumes = append(volumes, uint32(d.below(1<<32)))
	}
	return number, volumes, d.err
}

// ForgetUnfinished removes the entries of the group's unfinished point, if there is one. No
// PointWriter of the group may be open. It is idempotent, and is not durable until Sync.
func (d *DB) ForgetUnfinished(g ident.GroupID) error {
	v, err := d.get(intakeKey(g))
	if errors.Is(err, pebble.ErrNotFound) {
		return nil
	}
	if err != nil {
		return fmt.Errorf("snapshot index: %w", err)
	}

	number, volumes, err := decodeIntake(v)
	if err != nil {
		return err
	}

	for _, volume := range volumes {
		if err := d.cleanVolume(g, volume, number); err != nil {
			return err
		}
	}

	if err := d.db.Delete(intakeKey(g), pebble.NoSync); err != nil {
		return fmt.Errorf("snapshot index: %w", err)
	}
	return nil
}

func (d *DB) cleanVolume(g ident.GroupID, volume uint32, number uint64) error {
	e, err := d.newEntryRemover(g)
	if err != nil {
		return err
	}

	err = e.forgetWritten(volume, number-1, number, number, number-1)
	if err == nil {
		err = e.forgetLists(volume, number, number)
	}
	if err != nil {
		return errors.Join(err, e.close())
	}
	return e.finish()
}
