package store

import (
	"cmp"
	"errors"
	"math/bits"
	"slices"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/raftstore/index"
	"github.com/weirstor/weir/raftstore/packs/storepack"
)

// Owners is a snapshot of the mapping from volume numbers in the index to groups and volumes.
type Owners struct {
	s       *Store
	volumes map[uint32]volumeOf                   // by volume number
	Numbers map[ident.GroupID]map[uint32][]uint32 // all numbers of a volume, by group and by each of those numbers
	Groups  map[uint32]ident.GroupID              // by volume number, including numbers that no point uses
}

type volumeOf struct {
	group ident.GroupID
	id    ident.VolumeID
}

// Owners returns the current mapping. A volume has several numbers if it left its group and came
// back.
func (s *Store) Owners() (*Owners, error) {
	o := &Owners{s: s, volumes: map[uint32]volumeOf{}, Groups: map[uint32]ident.GroupID{}}
	same, inKeptBase := map[volumeOf][]uint32{}, map[uint32]bool{}
	err := s.Index.Points.KeptBases(func(base *index.Point) error {
		for _, v := range base.Volumes {
			inKeptBase[v.Number] = true
		}
		return nil
	})
	if err != nil {
		return nil, err
	}

	err = s.Index.Volumes.All(func(g ident.GroupID, v index.Volume, entries bool) {
		o.Groups[v.Number] = g
		// With a bucket, all blocks are uploaded. Without one, frames under a number that no point
		// uses stay in their pack, unless a kept record has that number. Rebuilding the index
		// otherwise needs the point records next to them.
		if entries || s.Opt.HasBucket || inKeptBase[v.Number] {
			of := volumeOf{g, v.ID}
			o.volumes[v.Number] = of
			same[of] = append(same[of], v.Number)
		}
	})

	o.Numbers = map[ident.GroupID]map[uint32][]uint32{}

	for of, numbers := range same {
		if o.Numbers[of.group] == nil {
			o.Numbers[of.group] = map[uint32][]uint32{}
		}
		for _, n := range numbers {
			o.Numbers[of.group][n] = numbers
		}
	}

	return o, err
}

// Frame is the location and header of a frame in a pack, or a reference to such a frame. Only a
// reference has Positions.
type Frame storepack.Reference

// IsReference reports whether f has no content of its own.
func (f *Frame) IsReference() bool { return f.Positions != nil }

// BlockBytes returns the mean compressed size of the blocks.
func (f *Frame) BlockBytes() uint32 { return f.Bytes / uint32(max(1, len(f.Head.Blocks))) }

// Part is one slot of a Frame.
type Part struct {
	storepack.SlotChange
	Frame *Frame
	first int // index of the slot's first block in Frame.Head.Blocks
}

// AppendParts appends the slots of f to parts.
func (f *Frame) AppendParts(parts []Part) []Part {
	first := 0
	for _, c := range f.Head.Slots {
		parts = append(parts, Part{c, f, first})
		first += c.DataBlocks()
	}
	return parts
}

// Survey returns the frames of a pack and the references to them by group, without those of volumes
// that no point contains. It skips damaged frames and returns the first such error in bad. If the
// index refers to a skipped frame, the pack keeps live blocks and is not deleted.
func (o *Owners) Survey(no uint32) (frames map[ident.GroupID][]Frame, bad, err error) {
	frames = map[ident.GroupID][]Frame{}
	intact := map[storepack.Ref]bool{}
	err = o.s.PackStore.Survey(no, func(ref storepack.Ref, typ uint8, payload []byte) error {
		if typ == storepack.TypePoint {
			return nil
		}

		h, err := storepack.ParseHead(payload)
		if err != nil {
			return err
		}

		intact[ref] = true
		if of, ok := o.volumes[h.Volume]; ok {
			frames[of.group] = append(frames[of.group], Frame{Ref: ref, Head: h, Bytes: ref.Len})
		}
		return nil
	}, func(_ storepack.Ref, err error) { bad = cmp.Or(bad, err) })
	if errors.Is(err, storepack.ErrNotFound) {
		return nil, nil, nil // its last block has died and the pack was deleted
	}
	if errors.Is(err, storepack.ErrDamaged) {
		bad, err = cmp.Or(bad, err), nil
	}
	if err != nil {
		return nil, bad, err
	}

	references, err := o.s.References(o.s.Ctx, no)
	for _, r := range references {
		if of, ok := o.volumes[r.Head.Volume]; ok && intact[r.Ref] {
			frames[of.group] = append(frames[of.group], Frame(r))
		}
	}

	return frames, bad, err
}

// VolumesOf returns the group's volumes by their number in the index, and all numbers of each
// volume.
func (s *Store) VolumesOf(g ident.GroupID) (map[uint32]ident.VolumeID, map[ident.VolumeID][]uint32, error) {
	volumes, numbers := map[uint32]ident.VolumeID{}, map[ident.VolumeID][]uint32{}
	err := s.Index.Volumes.OfGroup(g, func(v index.Volume) {
		if _, known := volumes[v.Number]; !known {
			volumes[v.Number] = v.ID
			numbers[v.ID] = append(numbers[v.ID], v.Number)
		}
	})
	return volumes, numbers, err
}

// BatchBytes is the approximate size of the batches in which frames are appended to store packs.
const BatchBytes = 1 << 20

// Block is a block that a Frame names. It may be a zeroed block.
type Block struct {
	storepack.Address
	index.Block
	Bytes    uint32 // see Frame.BlockBytes
	OnlyBase bool   // no point has this content, but deltas need it

	baseLeaf  leaf.Leaf // of a delta
	candidate Base      // against which a whole block could become a delta
}

// blocks returns the blocks of p in the order of their addresses.
func (p Part) blocks() []Block {
	f, next := p.Frame, p.first
	out := make([]Block, 0, bits.OnesCount16(p.Data|p.Zero))
	for m := p.Data | p.Zero; m != 0; m &= m - 1 {
		k := Block{Address: storepack.Address{
			Volume: f.Head.Volume,
			Point:  f.Head.Point,
			Slot:   p.Slot,
			Index:  uint8(bits.TrailingZeros16(m)),
		}}

		if p.Data>>k.Index&1 != 0 {
			k.Leaf, k.Class, k.Bytes = f.Head.Blocks[next].Leaf, f.Head.Blocks[next].Class, f.BlockBytes()
			k.Loc = index.Loc{Ref: f.Ref, Block: uint8(next)}
			if f.IsReference() {
				k.Loc.Block = f.Positions[next]
			}
			if f.Head.HasDeltas() {
				k.baseLeaf = f.Head.Deltas[next].Base
			}
			next++
		}

		out = append(out, k)
	}

	return out
}

// LiveBlocks returns the blocks of p that some point still needs. It searches the slot's history
// under all numbers of its volume.
func LiveBlocks(relocator *index.Relocator, numbers map[uint32][]uint32, p Part) ([]Block, error) {
	head, blocks := &p.Frame.Head, p.blocks()
	var live, bases uint16
	for _, volume := range numbers[head.Volume] {
		entries, err := relocator.Entries(volume, p.Slot)
		if err != nil {
			return nil, err
		}

		for e := range entries {
			for i := range blocks {
				k := &blocks[i]
				switch entry := &entries[e].Slot[k.Index]; {
				case k.IsZero():
				case entry.Loc == k.Loc:
					live |= 1 << k.Index
					k.Base = entry.Base
				case entry.Base == k.Loc:
					bases |= 1 << k.Index
				}
			}
		}

		if volume == head.Volume {
			live |= p.Zero &^ nonZeroBlocks(entries, head.Point)
		}
		if len(numbers[head.Volume]) == 1 && !head.HasDeltas() { // a rebuild may not know the volume's other numbers
			findCandidates(blocks, live&p.Data&^bases, entries)
		}
	}

	for i := range blocks {
		blocks[i].OnlyBase = live>>blocks[i].Index&1 == 0
	}

	return slices.DeleteFunc(blocks, func(k Block) bool { return (live|bases)>>k.Index&1 == 0 }), nil
}

// nonZeroBlocks returns the mask of the blocks that are not zero in the oldest entry at or after
// number. If there is no such entry, all bits are set.
func nonZeroBlocks(entries []index.Entry, number uint64) uint16 {
	mask := ^uint16(0)
	for k := range entries {
		if entries[k].Number < number {
			break
		}
		mask = entries[k].Slot.Mask()
	}
	return mask
}
