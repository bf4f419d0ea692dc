package store

import (
	"cmp"
	"errors"
	"math/bits"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/raftstore/index"
	"github.com/weirstor/weir/raftstore/packs/storepack"
)

// Owners is a snapshot of the mapping from volume numbers in the index to groups and volumes.
type Owners struct {
	s       *Store
	volumes map[uint32]volumeOf                   // by volume number
	Numbers map[ident.GroupID]map[uint32][]uint32 // all numbers of a volume, by group and by each of those numbers
}

type volumeOf struct {
	group ident.GroupID
	id    ident.VolumeID
}

// Owners returns the current mapping. A volume has several numbers if it left its group and came back.
func (s *Store) Owners() (*Owners, error) {
	o := &Owners{s: s, volumes: map[uint32]volumeOf{}}
	same := map[volumeOf][]uint32{}
	err := s.Index.Volumes.All(func(g ident.GroupID, v index.Volume, entries bool) {
		// With a bucket, all blocks are uploaded. Without one, frames under a number that no point uses stay in their pack,
		// because rebuilding the index needs the point records next to them.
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

// Frame is the location and header of a frame in a pack.
type Frame struct {
	Ref  storepack.Ref
	Head storepack.Head
}

// Survey returns the frames of a pack by group, without those of volumes that no point contains. It skips damaged frames and
// returns the first such error in bad. If the index refers to a skipped frame, the pack keeps live blocks and is not deleted.
func (o *Owners) Survey(no uint32) (frames map[ident.GroupID][]Frame, bad, err error) {
	frames = map[ident.GroupID][]Frame{}
	err = o.s.PackStore.Survey(no, func(ref storepack.Ref, typ uint8, payload []byte) error {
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
		return nil, nil, nil // its last block has died and the pack was deleted
	}
	if errors.Is(err, storepack.ErrDamaged) {
		bad, err = cmp.Or(bad, err), nil
	}
	return frames, bad, err
}

// VolumesOf returns the group's volumes by their number in the index, and all numbers of each volume.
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

// CompactDivisor sets when a pack or object is rewritten: when at most one block in this many is live. Compaction therefore
// rewrites at most one block for each block that has died.
const CompactDivisor = 2

// Frames are appended to store packs in batches of about BatchBytes, or at most BatchSlots slots.
const (
	BatchBytes = 1 << 20
	BatchSlots = 2048
)

// Live holds bit masks of the blocks of one slot in a frame that some point still needs.
type Live struct {
	Data uint16 // blocks whose content is in the frame
	Zero uint16 // blocks that the frame records as zeroed
}

// LiveBlocks finds the live blocks of slot c in frame f by searching the slot's history under all numbers of its volume. first is
// the position of the slot's first data block in the frame.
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

// nonZeroBlocks returns the mask of the blocks that are not zero in the oldest entry at or after number. If there is no such
// entry, all bits are set.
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
