package ingest

import (
	"fmt"
	"slices"

	"github.com/weirstor/weir/raftstore/index"
	"github.com/weirstor/weir/raftstore/packs/storepack"
	"github.com/weirstor/weir/raftstore/replica/internal/group"
	"github.com/weirstor/weir/raftstore/replica/internal/store"
	"github.com/weirstor/weir/replicate/pack"
)

// addBulk adds the slots of the bulk pack b to the point. It decompresses nothing: the pack store
// has compared the content with the leaves, and the state hash covers the leaves.
func (pb *pointBuilder) addBulk(id pack.ID, b []byte) error {
	if pb.lane == group.Small {
		return errLarge
	}

	k, err := storepack.ParseBulk(b)
	if err != nil {
		return fmt.Errorf("pack %s %w: %w", id, ErrUndecodable, err)
	}

	v, err := pb.volumeOfBulk(k)
	if err != nil {
		return err
	}
	if err := pb.write(); err != nil { // the short last block of a grown volume may lie in one of the slots
		return err
	}
	if err := pb.flush(); err != nil {
		return err
	}
	if err := pb.beginFast(); err != nil {
		return err
	}

	refs, err := pb.storeBulk(id, k, storepack.Owner{Volume: v.number, Point: pb.e.Number})
	if err != nil {
		return err
	}

	for i := range k.Frames {
		if err := pb.indexBulk(v, &k.Frames[i], refs[i]); err != nil {
			return err
		}
	}

	return pb.flush()
}

// volumeOfBulk returns the volume of a bulk pack, after checking that the pack's slots lie within
// it.
func (pb *pointBuilder) volumeOfBulk(k *storepack.Bulk) (*newVolume, error) {
	i := slices.IndexFunc(pb.order, func(v *newVolume) bool { return pack.BulkVolumeOf(v.id) == k.Volume })
	if i < 0 {
		return nil, fmt.Errorf("%w: point %v has a bulk pack of a volume that it does not list", store.ErrMismatch, pb.point)
	}
	v := pb.order[i]
	if last := k.Frames[len(k.Frames)-1].Slot; last >= uint64(v.size/index.SlotBytes) {
		return nil, fmt.Errorf("%w: point %v has a bulk pack with slot %d of volume %s, which has %d bytes", store.ErrMismatch, pb.point, last, v.id, v.size)
	}
	return v, nil
}

// storeBulk makes the frames of a bulk pack part of the store, and returns their locations. It
// links the pack's file if it can. It copies the frames if they must be encrypted, if the pack is
// in the landing log, or if the file system refuses the link.
func (pb *pointBuilder) storeBulk(id pack.ID, k *storepack.Bulk, o storepack.Owner) ([]storepack.Ref, error) {
	if pb.encrypter != nil {
		return pb.copyBulk(k, o)
	}
	if err := pb.s.Index.AllowLinked(); err != nil {
		return nil, err
	}

	linked, err := pb.s.PackStore.Link(k, o, func(path string) error { return pb.opt.Packs.Link(id, path) })
	if err != nil {
		pb.s.Opt.Logger.Debug("replica: copying a bulk pack that cannot be linked", "pack", id, "err", err)
		return pb.copyBulk(k, o)
	}

	pb.linked = true
	refs := make([]storepack.Ref, len(k.Frames))
	for i := range refs {
		refs[i] = storepack.Ref{Pack: linked.Pack(), At: k.Frames[i].At, Len: k.Frames[i].Len}
	}

	return refs, pb.keep(linked)
}

// copyBulk appends the frames of a bulk pack to store packs.
func (pb *pointBuilder) copyBulk(k *storepack.Bulk, o storepack.Owner) (all []storepack.Ref, err error) {
	p := batchPool.Get().(*batch)
	defer p.recycle()

	p.builder.Encrypter, p.builder.Bulk = pb.encrypter, true

	for i := range k.Frames {
		if p.builder.AddBulk(&k.Frames[i], o); p.builder.Len() < store.BatchBytes && i < len(k.Frames)-1 {
			continue
		}
		refs, appended, err := pb.s.PackStore.Append(&p.builder)
		if err == nil {
			err = pb.keep(appended)
		}
		if err != nil {
			return nil, err
		}
		all = append(all, refs...)
	}

	return all, nil
}

// keep records frames of a bulk pack that commit must sync, or abort must release.
func (pb *pointBuilder) keep(b storepack.Batch) error {
	if pb.appended = append(pb.appended, b); !b.Loose {
		return nil
	}
	return pb.s.Index.Packs.PutLoose(b.Pack())
}

// indexBulk writes the entry of the slot that the frame f at ref holds.
func (pb *pointBuilder) indexBulk(v *newVolume, f *storepack.BulkFrame, ref storepack.Ref) error {
	w := pendingSlot{volume: v.number, slot: f.Slot}
	if err := pb.lookUp(&w); err != nil {
		return err
	}

	for i, k := range f.Blocks {
		block := f.Slot*index.SlotBlocks + uint64(i)
		v.state = v.state.Replace(v.id, block, w.now[i].Leaf, k.Leaf)
		pb.notePoison(v, block, w.now[i].Leaf, k.Leaf, nil) // a gateway sends no poison in bulk packs, but they can overwrite some
		w.now[i] = index.Block{Leaf: k.Leaf, Class: k.Class, Loc: index.Loc{Ref: ref, Block: uint8(i)}}
	}

	v.touched.add(int64(f.Slot)*index.SlotBytes, index.SlotBytes)
	pb.intake.RecordWritten(index.SlotBlocks, int64(ref.Len))
	pb.s.Written.Add(int64(ref.Len))
	return pb.intake.PutSlot(w.volume, w.slot, &w.older, w.own, &w.now)
}
