package replicate

import (
	"slices"
	"sync"

	"github.com/RoaringBitmap/roaring/v2/roaring64"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/replicate/chain"
)

// stagingVolume is the codec.Staging of one volume in one part of a round.
type stagingVolume struct {
	view *PointView
	held *roaring64.Bitmap

	mu      sync.Mutex
	changed roaring64.Bitmap
}

func (v *stagingVolume) Holds(block int64) bool { return v.held.Contains(uint64(block)) }

func (v *stagingVolume) NoteChanged(block int64) {
	v.mu.Lock()
	defer v.mu.Unlock()
	v.changed.Add(uint64(block))
}

// stagedPart remembers which blocks a round has staged, up to the part that was packaged last. It
// is not stored.
type stagedPart struct {
	previous ident.Point
	point    ident.Point                       // zero until the part is packaged
	volumes  map[ident.VolumeID]*stagingVolume // by the real volume; only those of which all staged blocks are known
}

// heldAt returns all blocks of volume id that are staged at head, which has the given volumes. The
// gateway's own content at that point is then the staging volume's in these blocks, and the real
// volume's in all others. If that is not known, ok is false.
func (p *stagedPart) heldAt(head ident.Point, volumes []chain.VolumeState, id ident.VolumeID) (held *roaring64.Bitmap, ok bool) {
	if !slices.ContainsFunc(volumes, func(v chain.VolumeState) bool { return v.Volume == id.Staging() }) {
		return roaring64.New(), true
	}
	if p == nil || p.volumes[id] == nil || head != p.point && head != p.previous {
		return nil, false
	}
	v := p.volumes[id]
	if head == p.point {
		v.held.Or(&v.changed)
	}
	return v.held, true
}
