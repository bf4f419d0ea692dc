package replicate

import (
	"slices"
	"sync"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/replicate/chain"
)

// blockSet is a sparse bitmap of block numbers.
type blockSet map[int64]*[setPageBlocks / 64]uint64

const setPageBlocks = 4096

func (s blockSet) has(block int64) bool {
	page := s[block/setPageBlocks]
	return page != nil && page[block%setPageBlocks/64]>>(block%64)&1 != 0
}

func (s blockSet) page(number int64) *[setPageBlocks / 64]uint64 {
	if s[number] == nil {
		s[number] = new([setPageBlocks / 64]uint64)
	}
	return s[number]
}

func (s blockSet) add(block int64) {
	s.page(block / setPageBlocks)[block%setPageBlocks/64] |= 1 << (block % 64)
}

func (s blockSet) addAll(other blockSet) {
	for number, from := range other {
		to := s.page(number)
		for i := range to {
			to[i] |= from[i]
		}
	}
}

// stagingVolume is the codec.Staging of one volume in one part of a round.
type stagingVolume struct {
	view *PointView
	held blockSet

	mu      sync.Mutex
	changed blockSet
}

func (v *stagingVolume) Holds(block int64) bool { return v.held.has(block) }

func (v *stagingVolume) NoteChanged(block int64) {
	v.mu.Lock()
	defer v.mu.Unlock()
	v.changed.add(block)
}

// stagedPart remembers which blocks a round has staged, up to the part that was packaged last. It is not stored.
type stagedPart struct {
	previous ident.Point
	point    ident.Point                       // zero until the part is packaged
	volumes  map[ident.VolumeID]*stagingVolume // by the real volume; only those of which all staged blocks are known
}

// heldAt returns all blocks of volume id that are staged at head, which has the given volumes. The gateway's own content at that point is
// then the staging volume's in these blocks, and the real volume's in all others. If that is not known, ok is false.
func (p *stagedPart) heldAt(head ident.Point, volumes []chain.VolumeState, id ident.VolumeID) (held blockSet, ok bool) {
	if !slices.ContainsFunc(volumes, func(v chain.VolumeState) bool { return v.Volume == id.Staging() }) {
		return blockSet{}, true
	}
	if p == nil || p.volumes[id] == nil || head != p.point && head != p.previous {
		return nil, false
	}
	v := p.volumes[id]
	if head == p.point {
		v.held.addAll(v.changed)
	}
	return v.held, true
}
