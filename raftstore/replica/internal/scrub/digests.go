package scrub

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"github.com/RoaringBitmap/roaring/v2/roaring64"

	"github.com/weirstor/weir/raftstore/index"
	"github.com/weirstor/weir/raftstore/packs/storepack"
	"github.com/weirstor/weir/raftstore/replica/internal/group"
	"github.com/weirstor/weir/raftstore/replica/internal/store"
	"github.com/weirstor/weir/target/backoff"
)

const (
	digestEvery = 5 * time.Second // well below the time for which a block waits for its upload to the bucket
	digestSlots = 1024            // slots whose digests are stored together
)

// RunDigests calls Digest periodically until the store is closed.
func (s *Scrubber) RunDigests() {
	s.s.LowerPriority()
	for backoff.Sleep(s.s.Ctx, digestEvery) == nil {
		if err := s.Digest(s.s.Ctx); err != nil && s.s.Ctx.Err() == nil {
			s.s.Opt.Logger.Error("replica: cannot compute the digests of a locked group; only other nodes can repair its newest blocks", "err", err)
		}
	}
}

// Digest computes the missing digests of the locked groups from the local packs. They allow a
// repair from sources that the source site can change, which a leaf does not, because it can be
// forged.
func (s *Scrubber) Digest(ctx context.Context) (err error) {
	for _, g := range s.groups.All() {
		newest := g.Newest()
		if newest == nil || s.s.Opt.HasLock == nil || !s.s.Opt.HasLock(g.ID()) || s.s.Index.Full() != nil {
			continue
		}

		volumes, _, listErr := s.s.VolumesOf(g.ID())
		err = errors.Join(err, listErr)
		for volume := range volumes {
			d := digester{
				s:      s.s,
				group:  g,
				volume: volume,
				newest: newest.Number,
				left:   !hasVolume(newest.Point, volume),
			}
			digestErr := d.run(ctx)
			err = errors.Join(err, digestErr)
		}
	}

	return err
}

func hasVolume(p *index.Point, volume uint32) bool {
	return slices.ContainsFunc(p.Volumes, func(v index.Volume) bool { return v.Number == volume })
}

// digester computes the digests of one volume up to a committed point.
type digester struct {
	s      *store.Store
	group  *group.Group
	volume uint32
	newest uint64
	from   uint64 // the point up to which the work is done
	left   bool   // the newest point lacks the volume, so it gets no further entries
	moved  bool   // compaction has moved a block meanwhile, so the next run must look again
}

func (d *digester) run(ctx context.Context) (err error) {
	d.from, err = d.s.Index.Digests.Position(d.volume)
	if err != nil || d.from >= d.newest {
		return err
	}

	slots, err := d.changedSlots(ctx)
	if err != nil {
		return err
	}

	it, some := slots.ManyIterator(), make([]uint64, digestSlots)
	for n := it.NextMany(some); n > 0; n = it.NextMany(some) {
		if err := cmp.Or(d.step(some[:n]), ctx.Err()); err != nil {
			return err
		}
	}

	if d.moved {
		return nil
	}
	return d.s.Index.Digests.SetPosition(d.volume, d.newest)
}

// changedSlots returns the slots that have entries after d.from. The index lists them only while an
// older point has the volume.
func (d *digester) changedSlots(ctx context.Context) (*roaring64.Bitmap, error) {
	slots, err := d.s.Index.Changed(d.volume, d.from, d.newest)
	if err != nil {
		return nil, err
	}

	older, err := d.s.Index.Points.Before(d.group.ID(), d.from+1)
	if err == nil && (hasVolume(older, d.volume) || d.left) {
		return slots, nil
	}

	err = d.s.Index.Each(d.volume, 0, func(slot, number uint64, _ *index.Slot) bool {
		if number > d.from {
			slots.Add(slot)
		}
		return ctx.Err() == nil
	})
	return slots, cmp.Or(err, ctx.Err())
}

func (d *digester) step(slots []uint64) error {
	m, err := d.s.Index.NewRelocator()
	if err != nil {
		return err
	}

	frames, found := d.s.PackStore.NewReader(), map[index.Written]index.SlotDigests{}
	defer frames.Close()

	for i := 0; i < len(slots) && err == nil; i++ {
		err = d.slot(m, frames, slots[i], found)
	}

	if err = errors.Join(err, m.Close()); err == nil && len(found) > 0 {
		d.group.Exclusive(func() { err = d.s.Index.Digests.Put(found) })
	}
	return err
}

// slot adds the new digests of a slot's entries to found. Blocks with the same location have the
// same content.
func (d *digester) slot(m *index.Relocator, frames *storepack.Reader, slot uint64, found map[index.Written]index.SlotDigests) error {
	entries, err := m.Entries(d.volume, slot)
	if err != nil {
		return err
	}

	known := map[index.Loc]index.Digest{}
	for n, e := range slices.Backward(entries) {
		if e.Number > d.newest || n > 0 && entries[n-1].Number <= d.from {
			continue
		}

		stored, err := d.s.Index.Digests.Of(d.volume, slot, e.Number)
		if err != nil {
			return err
		}

		digests := stored
		for i, b := range e.Slot {
			digests[i] = cmp.Or(digests[i], known[b.Loc])
			if digests[i] == (index.Digest{}) && !b.IsZero() && !storepack.IsShared(b.Loc.Pack) {
				digests[i] = d.read(frames, &b)
			}
			known[b.Loc] = digests[i]
		}

		if digests != stored {
			found[index.Written{Volume: d.volume, Slot: slot, Number: e.Number}] = digests
		}
	}

	return nil
}

// read returns the digest of a stored block, or the zero Digest if the block cannot be read.
func (d *digester) read(frames *storepack.Reader, b *index.Block) index.Digest {
	data, err := d.s.Content(b, func(ref storepack.Ref) (*storepack.Frame, error) {
		f, err := frames.Read(ref)
		if err != nil {
			d.s.DamagedPacks.Note(ref.Pack, err)
			d.moved = d.moved || d.s.Index.Packs.Usage(ref.Pack).Live == 0
		}
		return f, err
	})
	if err != nil {
		return index.Digest{}
	}
	return index.DigestOf(data)
}
