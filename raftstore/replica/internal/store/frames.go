package store

import (
	"cmp"
	"errors"
	"math/bits"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/raftstore/index"
	"github.com/weirstor/weir/raftstore/packs/storepack"
)

// Owners says whose volume a number of the index is, as it was when it was asked for.
type Owners struct {
	s       *Store
	volumes map[uint32]volumeOf                   // by number
	Numbers map[ident.GroupID]map[uint32][]uint32 // all numbers of the same volume, by each of them
}

type volumeOf struct {
	group ident.GroupID
	id    ident.VolumeID
}

// Owners finds out to which groups volume numbers belong. A volume has several when it reappeared.
func (s *Store) Owners() (*Owners, error) {
	o := &Owners{s: s, volumes: map[uint32]volumeOf{}}
	same := map[volumeOf][]uint32{}
	err := s.Index.Volumes.All(func(g ident.GroupID, v index.Volume, entries bool) {
		// All blocks go to the bucket. Without one, frames under numbers that no point has stay where they are: to make the index anew
		// takes the records beside them.
		if entries || s.Opt.HasBucket {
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

// Frame is a frame of the pack being emptied.
type Frame struct {
	Ref  storepack.Ref
	Head storepack.Head
}

// Survey reads the heads of a pack's frames. Frames of volumes that no point has are not needed. What does not check is left
// out, and the first of it goes to bad: if anything refers to it, the pack stays.
func (o *Owners) Survey(no uint32) (frames map[ident.GroupID][]Frame, bad, err error) {
	frames = map[ident.GroupID][]Frame{}
	err = o.s.Packs.Survey(no, func(ref storepack.Ref, typ uint8, payload []byte) error {
		if typ == storepack.TypePoint {
			return nil
		}
		h, err := storepack.ParseHead(payload)
		if err != nil {
			return err
		}
		if of, ok := o.volumes[h.Volume]; ok {
			frames[of.group] = append(frames[of.group], Frame{ref, h})
		}
		return nil
	}, func(_ storepack.Ref, err error) { bad = cmp.Or(bad, err) })
	if errors.Is(err, storepack.ErrNotFound) {
		return nil, nil, nil // its last block has died meanwhile
	}
	if errors.Is(err, storepack.ErrDamaged) {
		bad, err = cmp.Or(bad, err), nil
	}
	return frames, bad, err
}

// VolumesOf returns the volumes of a group by their numbers in the index, and all numbers of each.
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

// A store pack with at most one block in compactDivisor live is rewritten: what it still has goes to a new pack, and
// the file goes. So a block is written at most once more for each time that as many blocks beside it have died.
const CompactDivisor = 2

// Frames are appended to store packs in batches of about this many bytes, or for this many slots.
const (
	BatchBytes = 1 << 20
	BatchSlots = 2048
)

// Live is what of a slot in a frame some point still needs.
type Live struct {
	Data uint16 // blocks whose content is in the frame
	Zero uint16 // blocks that the frame says became zero
}

// LiveBlocks looks through the histories of the slot under all numbers of its volume.
func LiveBlocks(mover *index.Mover, numbers map[uint32][]uint32, f *Frame, c storepack.SlotChange, first uint8) (Live, error) {
	var n Live
	for _, volume := range numbers[f.Head.Volume] {
		entries, err := mover.Entries(volume, c.Slot)
		if err != nil {
			return n, err
		}
		for k := range entries {
			block := first
			for m := c.Data; m != 0; m &= m - 1 {
				i := bits.TrailingZeros16(m)
				if at := entries[k].Slot[i].Loc; at.Ref == f.Ref && at.Block == block {
					n.Data |= 1 << i
				}
				block++
			}
		}
		if volume == f.Head.Volume {
			n.Zero = c.Zero &^ nonZeroBlocks(entries, f.Head.Point)
		}
	}
	return n, nil
}

// nonZeroBlocks returns the blocks that are not zero at the oldest point from number on; all of them if there is none.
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
