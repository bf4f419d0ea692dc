package store

import (
	"cmp"
	"errors"

	"github.com/weirstor/weir/raftstore/index"
	"github.com/weirstor/weir/raftstore/packs/storepack"
)

// SaveNotes copies the notes of a pack that is about to be deleted into another pack, and makes
// them durable. Notes are what rebuilding the index needs apart from content: the records of
// retained points and of branches, and those of zeroed blocks that a point still reads as zero. If
// the pack contains only notes and most of them are needed, SaveNotes copies nothing and returns
// stays. A damaged pack stays too, until LostNotes has replaced its notes.
func (s *Store) SaveNotes(no uint32) (stays bool, err error) {
	if stays, err := s.saveNotes(no, false); err == nil {
		return stays, nil
	}
	// The pack is deleted even after an error, to free space. A read may succeed when it is
	// repeated, and a write goes to a new pack.
	return s.saveNotes(no, true)
}

func (s *Store) saveNotes(no uint32, skipDamage bool) (stays bool, err error) {
	n := notes{s: s, b: storepack.Builder{Reclaims: true}}
	if n.m, err = s.Index.NewRelocator(); err != nil {
		return false, err
	}

	var damage error
	err = s.PackStore.Survey(no, n.frame, func(_ storepack.Ref, err error) { damage = err })
	if (skipDamage && IsDamage(cmp.Or(err, damage)) || err == nil && damage == nil && n.frames == 0) && s.LostNotes.Add(no, n.frames) {
		return true, n.m.Close()
	}
	if !skipDamage {
		err = cmp.Or(err, damage)
	}

	if err = errors.Join(err, n.m.Close()); err != nil || n.b.Empty() {
		if errors.Is(err, storepack.ErrNotFound) && skipDamage {
			return false, nil
		}
		return false, err
	}

	if s.Index.Packs.NeverReferenced(no) && int64(n.b.Len())*index.CompactDivisor > s.PackStore.Size(no) {
		return true, nil
	}
	return false, n.flush()
}

// notes collects the notes of a pack that are still needed.
type notes struct {
	s      *Store
	m      *index.Relocator
	b      storepack.Builder
	frames uint32 // intact frames so far
	volume uint32 // volume, point and last slot of the frame that is being built
	point  uint64
	slot   uint64
}

// flush durably stores the notes that were collected.
func (n *notes) flush() error {
	if n.b.Empty() {
		return nil
	}
	_, batch, err := n.s.PackStore.Append(&n.b)
	if err != nil {
		return err
	}
	defer batch.Release()
	if err := batch.Sync(); err != nil {
		return err
	}
	return n.s.Index.Packs.Register(batch.Pack())
}

func (n *notes) frame(_ storepack.Ref, typ uint8, payload []byte) error {
	n.frames++
	if typ == storepack.TypePoint {
		return n.record(payload)
	}

	h, err := storepack.ParseHead(payload)
	if err != nil {
		return err
	}

	for _, c := range h.Slots {
		if c.Zero == 0 {
			continue
		}
		entries, err := n.m.Entries(h.Volume, c.Slot)
		if err != nil {
			return err
		}
		if zero := c.Zero &^ nonZeroBlocks(entries, h.Point); zero != 0 {
			n.zero(h.Volume, h.Point, c.Slot, zero)
		}
	}

	return nil
}

// zero records that blocks of a slot were zeroed. Such a frame has no content and is not encrypted.
func (n *notes) zero(volume uint32, point, slot uint64, mask uint16) {
	n.b.Encrypter = nil
	if n.volume != volume || n.point != point || slot <= n.slot {
		n.b.Start(volume, point)
	}
	n.volume, n.point, n.slot = volume, point, slot
	n.b.AddZeroes(slot, mask)
}

func (n *notes) record(payload []byte) error {
	p, err := index.DecodePoint(payload)
	if err != nil {
		return err
	}
	return n.addIfNeeded(p)
}

// addIfNeeded adds the current record of a point that is retained, or that a rebuild needs.
func (n *notes) addIfNeeded(p *index.Point) error {
	q, err := n.s.Index.Points.Point(p.Group, p.Number)
	if IsNoPoint(err) {
		q, err = n.s.Index.Points.ForRebuild(p)
	}
	if err != nil || q.Point != p.Point {
		return IgnoreNoPoint(err)
	}
	return n.addPoint(q)
}

func (n *notes) addPoint(p *index.Point) (err error) {
	n.b.Start(0, 0) // ends the current frame, which is not encrypted
	n.volume = 0
	if n.b.Encrypter, err = n.s.Opt.Keys.Encrypter(n.s.Ctx, p.Group); err != nil {
		return err
	}
	n.b.Record(index.EncodePoint(p))
	return nil
}
