package index

import (
	"encoding/binary"
	"errors"
	"fmt"
	"sync"

	"github.com/cockroachdb/pebble/v2"

	"github.com/weirstor/weir/intercept/ident"
)

// Volumes gives out the numbers by which entries know volumes, and remembers whose each is. It calls nothing but the database.
//
// A volume that reappears gets another number, and its entries refer to frames that know it by the one before: whoever moves their blocks
// must find the volume, also when no point with that number is left.
type Volumes struct {
	kv *kv

	mu         sync.Mutex
	last       uint32          // the last number given out
	leased     uint32          // numbers up to here are durably taken
	named      map[uint32]bool // numbers that nameVolumes has noted
	shortLists map[uint32]bool // volumes whose lists of changed slots begin with their oldest point
}

func volumeKey(number uint32) []byte { return binary.BigEndian.AppendUint32([]byte{keyVolume}, number) }

// nameVolumes notes in the batch to which volumes the numbers at a point belong, as far as that is not stored yet.
func (t *Volumes) nameVolumes(b *pebble.Batch, p *Point) error {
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

// namedVolumes takes note that a batch of nameVolumes was committed.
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

// Names calls f with every volume that a point was ever committed with, by each of its numbers, without its size.
func (t *Volumes) Names(f func(g ident.GroupID, v Volume)) error {
	return t.kv.scan([]byte{keyVolume}, func(k, v []byte) error {
		if len(k) != 5 || len(v) != 32 {
			return fmt.Errorf("%w: volume %x is called %x", ErrDamaged, k, v)
		}
		f(ident.GroupID{UUID: ident.UUID(v[:16])}, Volume{ID: ident.VolumeID{UUID: ident.UUID(v[16:])}, Number: binary.BigEndian.Uint32(k[1:])})
		return nil
	})
}

// checkFormat reads, or writes into a new database, the format version and the volume numbers that are taken.
func (t *Volumes) checkFormat() error {
	v, err := t.kv.get([]byte{keyFormat})
	switch {
	case errors.Is(err, pebble.ErrNotFound):
		return t.putFormat(0)
	case err != nil:
		return err
	case len(v) != 8:
		return fmt.Errorf("%w: format record of %d bytes", ErrDamaged, len(v))
	}
	if got := binary.LittleEndian.Uint32(v); got != FormatVersion {
		return fmt.Errorf("%w: %d, this build reads %d", ErrVersion, got, FormatVersion)
	}
	t.leased = binary.LittleEndian.Uint32(v[4:])
	t.last = t.leased
	return nil
}

func (t *Volumes) putFormat(leased uint32) error {
	v := binary.LittleEndian.AppendUint32(nil, FormatVersion)
	v = binary.LittleEndian.AppendUint32(v, leased)
	if err := t.kv.db.Set([]byte{keyFormat}, v, pebble.Sync); err != nil {
		return fmt.Errorf("snapshot index: %w", err)
	}
	return t.kv.lost()
}

// volumeLease is how many volume numbers are taken with one durable write.
const volumeLease = 64

// NewNumber gives out a volume number that was never given out before. It is durably taken on return.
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

// Fresh reports whether no volume number was ever given out: no point was taken in.
func (t *Volumes) Fresh() bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.leased == 0
}

// OfPoints calls f with every volume of every point, those being forgotten included; a volume comes once for each of its points.
func (t *Volumes) OfPoints(f func(g ident.GroupID, v Volume)) error {
	return t.volumesAt([]byte{keyPoint}, f)
}

// OfGroup calls f with every volume of a group, as OfPoints and Names do.
func (t *Volumes) OfGroup(g ident.GroupID, f func(v Volume)) error {
	return errors.Join(t.volumesAt(pointKey(g, 0)[:17], func(_ ident.GroupID, v Volume) { f(v) }), t.Names(func(of ident.GroupID, v Volume) {
		if of == g {
			f(v)
		}
	}))
}

// volumesAt calls f with every volume of the points whose keys begin with prefix.
func (t *Volumes) volumesAt(prefix []byte, f func(g ident.GroupID, v Volume)) error {
	return t.kv.scan(prefix, func(_, value []byte) error {
		p, err := DecodePoint(value)
		if err != nil {
			return err
		}
		for _, v := range p.Volumes {
			f(p.Group, v)
		}
		return nil
	})
}

// hasShortLists reports whether the volume has no lists of changed slots below its oldest point. Where that is not known, as after
// a start, one look passes what has become of them.
func (t *Volumes) hasShortLists(volume uint32) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.shortLists[volume]
}

// forgot takes note that the lists of changed slots went with p, of the volumes whose oldest point it was.
func (t *Volumes) forgot(p, before *Point) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, v := range p.Volumes {
		if !before.has(&v) {
			t.shortLists[v.Number] = true
		}
	}
}
