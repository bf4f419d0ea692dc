package index

import (
	"encoding/binary"
	"errors"
	"fmt"
	"maps"
	"sync"

	"github.com/cockroachdb/pebble/v2"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/target/errkind"
)

// Volumes allocates the numbers by which entries refer to volumes, and records which volume each
// number belongs to. It depends only on the database.
//
// A volume that reappears gets a new number, but its entries refer to frames that carry the old
// one. Code that moves those blocks must be able to identify the volume even when no point with the
// old number remains.
type Volumes struct {
	kv *kv

	mu        sync.Mutex
	version   uint32            // format version; stored in the same record as leased
	last      uint32            // the last number allocated
	leased    uint32            // numbers up to this one are durably reserved
	named     map[uint32]bool   // numbers that have a keyVolume record
	firstUses map[uint32]uint64 // see firstUse
}

func volumeKey(number uint32) []byte { return binary.BigEndian.AppendUint32([]byte{keyVolume}, number) }

// nameVolumes adds a keyVolume record to the batch for each of p's volume numbers that does not
// have one yet.
func (t *Volumes) nameVolumes(b writeBatch, p *Point) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, v := range p.Volumes {
		if t.named[v.Number] {
			continue
		}
		if err := b.Set(volumeKey(v.Number), append(append([]byte(nil), p.Group.UUID[:]...), v.ID.UUID[:]...), nil); err != nil {
			return fmt.Errorf("snapshot index: %w", err)
		}
	}
	return nil
}

// namedVolumes records that the batch passed to nameVolumes was committed.
func (t *Volumes) namedVolumes(p *Point) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, v := range p.Volumes {
		t.named[v.Number] = true
	}
}

func (t *Volumes) loadNames() error {
	return t.Names(func(_ ident.GroupID, v Volume) { t.named[v.Number] = true })
}

// Names calls f for each volume number that any committed point has ever used. v.Size is not set.
func (t *Volumes) Names(f func(g ident.GroupID, v Volume)) error {
	return t.kv.scan([]byte{keyVolume}, func(k, v []byte) error {
		if len(k) != 5 || len(v) != 32 {
			return fmt.Errorf("%w: volume %x is called %x", ErrDamaged, k, v)
		}
		f(ident.GroupID{UUID: ident.UUID(v[:16])}, Volume{ID: ident.VolumeID{UUID: ident.UUID(v[16:])}, Number: binary.BigEndian.Uint32(k[1:])})
		return nil
	})
}

// checkFormat reads the format version and the reserved volume numbers, or initializes them in a
// new database.
func (t *Volumes) checkFormat() error {
	v, err := t.kv.get([]byte{keyFormat})
	switch {
	case errors.Is(err, pebble.ErrNotFound):
		t.version = 1
		return t.putFormat(0)
	case err != nil:
		return err
	case len(v) != 8:
		return fmt.Errorf("%w: format record of %d bytes", ErrDamaged, len(v))
	}

	if t.version = binary.LittleEndian.Uint32(v); t.version < 1 || t.version > FormatVersion {
		return errkind.Version.Errorf("snapshot index is of an unsupported version: %d, this build reads 1 to %d", t.version, FormatVersion)
	}

	t.leased = binary.LittleEndian.Uint32(v[4:])
	t.last = t.leased
	return nil
}

func (t *Volumes) putFormat(leased uint32) error {
	v := binary.LittleEndian.AppendUint32(nil, t.version)
	v = binary.LittleEndian.AppendUint32(v, leased)
	if err := t.kv.db.Set([]byte{keyFormat}, v, pebble.Sync); err != nil {
		return fmt.Errorf("snapshot index: %w", err)
	}
	return t.kv.checkNotLost()
}

// AllowLoose raises the version of the format, durably, so that frames of storepack.TypeLoose may
// be written.
func (d *DB) AllowLoose() error { return d.Volumes.raiseFormat(versionLoose) }

// AllowLinked raises the version of the format, durably, so that bulk packs may be linked into the
// store.
func (d *DB) AllowLinked() error { return d.Volumes.raiseFormat(versionLinked) }

// AllowReferences raises the version of the format, durably, so that entries may share blocks.
func (d *DB) AllowReferences() error { return d.Volumes.raiseFormat(versionReferences) }

// AllowDeltas raises the version of the format, durably, so that blocks may be stored as deltas.
func (d *DB) AllowDeltas() error { return d.Volumes.raiseFormat(versionDeltas) }

// HasReferences reports whether the format allows entries to share blocks, as it does after
// AllowReferences, AllowDeltas or AddLeafKey.
func (d *DB) HasReferences() bool { return d.Volumes.hasFormat(versionReferences) }

func (t *Volumes) hasFormat(version uint32) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.version >= version
}

func (t *Volumes) raiseFormat(to uint32) error {
	t.mu.Lock()
	defer t.mu.Unlock()

	was := t.version
	if was >= to {
		return nil
	}

	t.version = to
	err := t.putFormat(t.leased)
	if err != nil {
		t.version = was
	}
	return err
}

// volumeLease is how many volume numbers one durable write reserves.
const volumeLease = 64

// NewNumber allocates a volume number that has never been used. The number is durably reserved on
// return.
func (t *Volumes) NewNumber() (uint32, error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.last == t.leased {
		if err := t.putFormat(t.leased + volumeLease); err != nil {
			return 0, err
		}
		t.leased += volumeLease
	}
	t.last++
	return t.last, nil
}

// IsUnused reports whether no volume number has ever been allocated, which means that no point was
// ever ingested.
func (t *Volumes) IsUnused() bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.leased == 0
}

// All calls f once for each number that a volume has had, and reports whether the number still has
// entries. Entries are removed with the volume's last point. All reads point records only if Names
// does not account for all entries.
func (t *Volumes) All(f func(g ident.GroupID, v Volume, entries bool)) error {
	left, err := t.withEntries()
	if err != nil {
		return err
	}

	tell := func(g ident.GroupID, v Volume) {
		f(g, v, left[v.Number])
		delete(left, v.Number)
	}

	if err := t.Names(tell); err != nil || len(left) == 0 {
		return err
	}

	return t.kv.scan([]byte{keyPoint}, func(_, value []byte) error {
		p, err := DecodePoint(value)
		if err != nil {
			return err
		}
		for _, v := range p.Volumes {
			if left[v.Number] {
				tell(p.Group, v)
			}
		}
		return nil
	})
}

// withEntries returns the volume numbers that have entries, using one seek for each.
func (t *Volumes) withEntries() (map[uint32]bool, error) {
	it, err := t.kv.db.NewIter([]byte{keySlot}, []byte{keySlot + 1})
	if err != nil {
		return nil, fmt.Errorf("snapshot index: %w", err)
	}

	found := map[uint32]bool{}
	for ok := it.First(); ok; ok = it.SeekGE(after(it.Key()[:5])) {
		volume, _, _, err := parseSlotKey(it.Key())
		if err != nil {
			return nil, errors.Join(err, it.Close())
		}
		found[volume] = true
	}

	if err := errors.Join(it.Error(), it.Close()); err != nil {
		return nil, fmt.Errorf("snapshot index: %w", err)
	}
	return found, nil
}

// OfGroup is All for one group.
func (t *Volumes) OfGroup(g ident.GroupID, f func(v Volume)) error {
	return t.All(func(of ident.GroupID, v Volume, _ bool) {
		if of == g {
			f(v)
		}
	})
}

// firstUse returns a point number below which the volume number has no point and no list of changed
// slots. It is 0 if that is unknown, as after a restart. The next Forget then scans the earlier
// points and the tombstones of the lists once.
func (t *Volumes) firstUse(volume uint32) uint64 {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.firstUses[volume]
}

// setFirstUses sets the result of firstUse for some volume numbers.
func (t *Volumes) setFirstUses(points map[uint32]uint64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	maps.Copy(t.firstUses, points)
}

// noteInserted lowers firstUse for the volumes of a point that is being inserted.
func (t *Volumes) noteInserted(p *Point) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, v := range p.Volumes {
		t.firstUses[v.Number] = min(t.firstUses[v.Number], p.Number)
	}
}
