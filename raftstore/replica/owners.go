package replica

import (
	"cmp"
	"errors"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/raftstore/index"
	"github.com/weirstor/weir/raftstore/packs/storepack"
)

// owners says whose volume a number of the index is, as it was when it was asked for.
type owners struct {
	s       *stores
	volumes map[uint32]volumeOf                   // by number
	numbers map[ident.GroupID]map[uint32][]uint32 // all numbers of the same volume, by each of them
}

type volumeOf struct {
	group ident.GroupID
	id    ident.VolumeID
}

// owners finds out to which groups volume numbers belong. A volume has several when it reappeared.
func (s *stores) owners() (*owners, error) {
	o := &owners{s: s, volumes: map[uint32]volumeOf{}}
	same := map[volumeOf][]uint32{}
	err := s.index.Volumes.All(func(g ident.GroupID, v index.Volume, entries bool) {
		// All blocks go to the bucket. Without one, frames under numbers that no point has stay where they are: to make the index anew
		// takes the records beside them.
		if entries || s.opt.Bucket != nil {
			of := volumeOf{g, v.ID}
			o.volumes[v.Number] = of
			same[of] = append(same[of], v.Number)
		}
	})
	o.numbers = map[ident.GroupID]map[uint32][]uint32{}
	for of, numbers := range same {
		if o.numbers[of.group] == nil {
			o.numbers[of.group] = map[uint32][]uint32{}
		}
		for _, n := range numbers {
			o.numbers[of.group][n] = numbers
		}
	}
	return o, err
}

// frameAt is a frame of the pack being emptied.
type frameAt struct {
	ref  storepack.Ref
	head storepack.Head
}

// survey reads the heads of a pack's frames. Frames of volumes that no point has are not needed. What does not check is left
// out, and the first of it goes to bad: if anything refers to it, the pack stays.
func (o *owners) survey(no uint32) (frames map[ident.GroupID][]frameAt, bad, err error) {
	frames = map[ident.GroupID][]frameAt{}
	err = o.s.store.Survey(no, func(ref storepack.Ref, typ uint8, payload []byte) error {
		if typ == storepack.TypePoint {
			return nil
		}
		h, err := storepack.ParseHead(payload)
		if err != nil {
			return err
		}
		if of, ok := o.volumes[h.Volume]; ok {
			frames[of.group] = append(frames[of.group], frameAt{ref, h})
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

// volumesOf returns the volumes of a group by their numbers in the index, and all numbers of each.
func (s *stores) volumesOf(g ident.GroupID) (map[uint32]ident.VolumeID, map[ident.VolumeID][]uint32, error) {
	volumes, numbers := map[uint32]ident.VolumeID{}, map[ident.VolumeID][]uint32{}
	err := s.index.Volumes.OfGroup(g, func(v index.Volume) {
		if _, known := volumes[v.Number]; !known {
			volumes[v.Number] = v.ID
			numbers[v.ID] = append(numbers[v.ID], v.Number)
		}
	})
	return volumes, numbers, err
}
