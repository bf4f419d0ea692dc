package ingest

import (
	"time"

	"github.com/RoaringBitmap/roaring/v2/roaring64"

	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/intercept/vfs"
	"github.com/weirstor/weir/raftstore/index"
	"github.com/weirstor/weir/raftstore/packs/storepack"
	"github.com/weirstor/weir/raftstore/replica/internal/store"
	"github.com/weirstor/weir/replicate/codec"
)

// branch prepares a point whose base is not the newest point. The retained points of the abandoned
// timeline stay readable, so the new point starts with explicit entries for every slot in which the
// base differs from the newest point.
func (pb *pointBuilder) branch(newest *store.Point) error {
	if newest == nil || pb.base == nil || newest.Number == pb.base.Number {
		return nil
	}

	var err error
	if pb.reader, err = pb.s.Index.NewReader(); err != nil {
		return err
	}

	for _, v := range pb.order {
		switch {
		case v.old == nil:
			continue
		case v.old.Volume() == v.number:
			err = pb.revert(v, newest.Number)
		default:
			err = pb.adopt(v)
		}
		if err != nil {
			return err
		}
	}

	return pb.flush()
}

// revert restores the base point's entries for the slots that later points have changed. A slot that
// has its old content again needs an entry only to keep the note of its zero blocks alive.
func (pb *pointBuilder) revert(v *newVolume, newest uint64) error {
	slots, err := pb.s.Index.Changed(v.number, pb.base.Number, newest)
	if err != nil {
		return err
	}

	var older, now index.Slot
	for it := slots.Iterator(); it.HasNext(); {
		slot := it.Next()
		if _, err := pb.reader.Lookup(v.number, slot, newest, &older); err != nil {
			return err
		}
		if _, err := pb.reader.Lookup(v.number, slot, pb.base.Number, &now); err != nil {
			return err
		}
		if hasZeroes := ^now.Mask() != 0; older == now && !hasZeroes {
			continue
		}
		if err := pb.restore(v, slot, &older, &now); err != nil {
			return err
		}
	}

	return nil
}

// adopt copies the entries of a volume that the newest point lacks to the volume's new number.
func (pb *pointBuilder) adopt(v *newVolume) error {
	var none, s index.Slot
	slot, ok, err := pb.reader.Next(v.old.Volume(), 0, pb.base.Number, &s)
	for ; ok && err == nil; slot, ok, err = pb.reader.Next(v.old.Volume(), slot+1, pb.base.Number, &s) {
		if err := pb.restore(v, slot, &none, &s); err != nil {
			return err
		}
	}
	return err
}

// restore gives a slot its state at the base point. It keeps the pending entries within the memory
// limit, because a branch can restore a whole volume.
func (pb *pointBuilder) restore(v *newVolume, slot uint64, older, now *index.Slot) error {
	v.restored.Add(slot)
	if err := pb.intake.PutSlot(v.number, slot, older, nil, now); err != nil {
		return err
	}
	if int64(pb.intake.Len()) < pb.opt.BuilderBytes {
		return nil
	}
	return pb.flush()
}

// noteRestoredZeroes stores the zero blocks of the slots that branch has restored. A rebuild of the
// index needs them, because their earlier notes end with the base point.
//
// It runs after the point's own changes. A compaction can move a note behind the point's frames, so
// the note must not name a block to which the point gives content.
func (pb *pointBuilder) noteRestoredZeroes() error {
	for _, v := range pb.order {
		if v.restored.IsEmpty() {
			continue
		}
		if err := pb.flush(); err != nil {
			return err
		}
		if err := pb.noteZeroes(v.number, &v.restored); err != nil {
			return err
		}
	}
	return nil
}

func (pb *pointBuilder) noteZeroes(volume uint32, slots *roaring64.Bitmap) error {
	zeroes := storepack.Builder{Encrypter: pb.encrypter, Bulk: true}
	zeroes.Start(volume, pb.e.Number)

	var now index.Slot
	for it := slots.Iterator(); it.HasNext(); {
		slot := it.Next()
		if _, err := pb.reader.Lookup(volume, slot, pb.e.Number, &now); err != nil {
			return err
		}

		zeroes.AddZeroes(slot, ^now.Mask())
		if zeroes.Len() >= store.BatchBytes {
			if err := pb.appendZeroes(&zeroes); err != nil {
				return err
			}
		}
	}

	return pb.appendZeroes(&zeroes)
}

func (pb *pointBuilder) appendZeroes(b *storepack.Builder) error {
	if b.Empty() {
		return nil
	}
	_, batch, err := pb.s.PackStore.Append(b)
	if err != nil {
		return err
	}
	pb.appended = append(pb.appended, batch)
	return pb.s.Index.Packs.Register(batch.Pack())
}

// baseView presents a volume at the pointBuilder's base point to the decoder. It reads from a
// standby disk where it can.
type baseView struct {
	view   *store.View
	pb     *pointBuilder
	scheme leaf.Scheme // of the commit
	waited bool
}

var _ codec.StoredView = (*baseView)(nil)

func (w *baseView) ReadAt(p []byte, off int64) error {
	began := time.Now()
	err := w.view.ReadAt(p, off)
	w.waited = vfs.Waited(len(p), time.Since(began))
	return err
}

func (w *baseView) Waited() bool { return w.waited }

func (w *baseView) Leaves(first uint64, out []leaf.Leaf) error {
	if w.scheme != w.view.Scheme() {
		return w.view.Leaves(w.pb.s.Ctx, w.scheme, first, out)
	}

	return w.view.Slots(w.pb.reader, first, uint64(len(out)), func(blocks []index.Block) {
		for i := range blocks {
			out[i] = blocks[i].Leaf
		}
		out = out[len(blocks):]
	})
}

func (w *baseView) Prefetch(off, n int64) {
	if n <= vfs.PrefetchMax {
		w.view.Prefetch(off, n)
	}
}
