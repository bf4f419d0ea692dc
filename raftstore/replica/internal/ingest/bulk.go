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

// addBulk adds the slots of a bulk pack to the point. It decompresses nothing: the pack
// store has compared the content with the leaves, and the state hash covers the leaves.
func (pb *pointBuilder) addBulk(packID pack.ID, data []byte) error {
	if pb.lane == group.Small {
		return errLarge
	}

	bulk, err := storepack.ParseBulk(data)
	if err != nil {
		return fmt.Errorf("pack %s %w: %w", packID, ErrUndecodable, err)
	}

	volume, err := pb.volumeOfBulk(bulk)
	if err != nil {
		return err
	}

	// Pending blocks must reach the index before the pack's slots replace them. The short last
	// block of a grown volume may lie in one of those slots.
	if err := pb.write(); err != nil {
		return err
	}
	if err := pb.flush(); err != nil {
		return err
	}

	if err := pb.beginFast(); err != nil {
		return err
	}

	refs, err := pb.storeBulk(packID, bulk, storepack.Owner{Volume: volume.number, Point: pb.e.Number})
	if err != nil {
		return err
	}

	for i := range bulk.Frames {
		if err := pb.indexBulk(volume, &bulk.Frames[i], refs[i]); err != nil {
			return err
		}
	}

	return pb.flush()
}

// volumeOfBulk returns the volume of a bulk pack, after checking that the pack's slots lie within
// it.
func (pb *pointBuilder) volumeOfBulk(bulk *storepack.Bulk) (*newVolume, error) {
	i := slices.IndexFunc(pb.order, func(v *newVolume) bool { return pack.BulkVolumeOf(v.id) == bulk.Volume })
	if i < 0 {
		return nil, fmt.Errorf("%w: point %v has a bulk pack of a volume that it does not list",
			store.ErrMismatch, pb.point)
	}

	v := pb.order[i]
	if last := bulk.Frames[len(bulk.Frames)-1].Slot; last >= uint64(v.size/index.SlotBytes) {
		return nil, fmt.Errorf("%w: point %v has a bulk pack with slot %d of volume %s, which has %d bytes",
			store.ErrMismatch, pb.point, last, v.id, v.size)
	}
	return v, nil
}

// storeBulk makes the frames of a bulk pack part of the store, and returns their locations. It
// links the pack's file if it can. It copies the frames if they must be encrypted, if the pack is
// in the landing log, or if the file system refuses the link.
func (pb *pointBuilder) storeBulk(id pack.ID, bulk *storepack.Bulk, owner storepack.Owner) ([]storepack.Ref, error) {
	if pb.encrypter != nil {
		return pb.copyBulk(bulk, owner)
	}
	if err := pb.s.Index.AllowLinked(); err != nil {
		return nil, err
	}

	linked, err := pb.s.PackStore.Link(bulk, owner, func(path string) error { return pb.opt.Packs.Link(id, path) })
	if err != nil {
		pb.s.Opt.Logger.Debug("replica: copying a bulk pack that cannot be linked", "pack", id, "err", err)
		return pb.copyBulk(bulk, owner)
	}

	pb.linked = true
	refs := make([]storepack.Ref, len(bulk.Frames))
	for i := range refs {
		refs[i] = storepack.Ref{Pack: linked.Pack(), At: bulk.Frames[i].At, Len: bulk.Frames[i].Len}
	}

	return refs, pb.keep(linked)
}

// copyBulk appends the frames of a bulk pack to store packs.
func (pb *pointBuilder) copyBulk(bulk *storepack.Bulk, owner storepack.Owner) (all []storepack.Ref, err error) {
	pending := batchPool.Get().(*batch)
	defer pending.recycle()

	pending.builder.Encrypter = pb.encrypter
	pending.builder.Bulk = true

	for i := range bulk.Frames {
		pending.builder.AddBulk(&bulk.Frames[i], owner)
		last := i == len(bulk.Frames)-1
		if pending.builder.Len() < store.BatchBytes && !last {
			continue
		}

		refs, appended, err := pb.s.PackStore.Append(&pending.builder)
		if err != nil {
			return nil, err
		}
		if err := pb.keep(appended); err != nil {
			return nil, err
		}
		all = append(all, refs...)
	}

	return all, nil
}

// keep records frames of a bulk pack that commit must sync, or abort must release.
func (pb *pointBuilder) keep(b storepack.Batch) error {
	pb.appended = append(pb.appended, b)
	if !b.Loose {
		return nil
	}
	return pb.s.Index.Packs.PutLoose(b.Pack())
}

// indexBulk writes the entry of the slot in a frame, which is stored at ref.
func (pb *pointBuilder) indexBulk(volume *newVolume, frame *storepack.BulkFrame, ref storepack.Ref) error {
	slot := pendingSlot{volume: volume.number, slot: frame.Slot}
	if err := pb.lookUp(&slot); err != nil {
		return err
	}

	for i, k := range frame.Blocks {
		block := frame.Slot*index.SlotBlocks + uint64(i)
		volume.state = volume.state.Replace(volume.id, block, slot.now[i].Leaf, k.Leaf)

		// A gateway sends no poison in bulk packs, but they can overwrite some.
		pb.notePoison(volume, block, slot.now[i].Leaf, k.Leaf, nil)
		slot.now[i] = index.Block{Leaf: k.Leaf, Class: k.Class, Loc: index.Loc{Ref: ref, Block: uint8(i)}}
	}

	volume.touched.add(int64(frame.Slot)*index.SlotBytes, index.SlotBytes)
	pb.intake.RecordWritten(index.SlotBlocks, int64(ref.Len))
	pb.s.Written.Add(int64(ref.Len))
	return pb.intake.PutSlot(slot.volume, slot.slot, &slot.older, slot.own, &slot.now)
}
