package store

import (
	"slices"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/raftstore/disk"
	"github.com/weirstor/weir/raftstore/index"
)

// RepairSource fills p with what may be the content of a volume at off, and reports whether it did. It is not trusted.
type RepairSource func(p []byte, off int64) bool

// repairSources lists the copies of a volume that this node has outside the store: its standby disks, and the disk that it has
// detached last.
func (s *Store) repairSources(key volumeOf) (sources []RepairSource) {
	s.Standbys.mu.RLock()
	defer s.Standbys.mu.RUnlock()
	for _, d := range s.Standbys.of[key] {
		sources = append(sources, d.Salvage)
	}
	return append(sources, func(p []byte, off int64) bool {
		left, err := disk.ReadLeft(s.Opt.FS, s.Path("disks"), key.id)
		return err == nil && left.Salvage(p, off)
	})
}

// ReadBlock fills p, which has leaf.BlockSize bytes, with a block. Unlike BlockData, it also reads an intact block of a damaged frame
// that is neither compressed nor encrypted.
func (s *Store) ReadBlock(k index.Block, p []byte) error { return s.ReadSlot(&index.Slot{k}, p, 0, 0) }

// Salvage returns the content of consecutive blocks of one slot, which begin at off in a volume of size bytes. It takes each block
// from the first source whose bytes match the block's leaf: the store with its caches and the bucket, the node's standby disks, and
// then the sources in remote. If no source has a block, it is zero, and complete is false.
func (s *Store) Salvage(g ident.GroupID, v ident.VolumeID, size, off int64, blocks []index.Block, remote ...RepairSource) (content []byte, complete bool) {
	content = make([]byte, len(blocks)*leaf.BlockSize)
	var missing []int
	for i := range blocks {
		if block := content[i*leaf.BlockSize:][:leaf.BlockSize]; s.ReadBlock(blocks[i], block) != nil {
			clear(block)
			missing = append(missing, i)
		}
	}
	for _, read := range append(s.repairSources(volumeOf{g, v}), remote...) {
		if len(missing) == 0 {
			break
		}
		candidate := make([]byte, len(content))
		if !read(candidate[:max(0, min(int64(len(candidate)), size-off))], off) {
			continue
		}
		missing = slices.DeleteFunc(missing, func(i int) bool {
			block := candidate[i*leaf.BlockSize:][:leaf.BlockSize]
			good := leaf.Of(block) == blocks[i].Leaf
			if good {
				copy(content[i*leaf.BlockSize:], block)
			}
			return good
		})
	}
	return content, len(missing) == 0
}

// WithSalvage returns a View that takes the blocks which are damaged in the store from the node's other copies of the volume v in
// the group g.
func (w View) WithSalvage(g ident.GroupID, v ident.VolumeID) *View {
	w.copies = volumeOf{g, v}
	return &w
}

// salvage fills the part of p that lies in the slot at off, after a read has failed with cause. It returns the length of that part,
// or 0 if it could not be filled.
func (w *View) salvage(p []byte, off int64, cause error) int {
	if w.copies == (volumeOf{}) || !IsDamage(cause) {
		return 0
	}
	at, skip := int(off%index.SlotBytes), off%leaf.BlockSize
	want := blocksOf(at, min(len(p), index.SlotBytes-at))
	blocks := make([]index.Block, want.end-want.first)
	if w.Blocks(uint64(off/leaf.BlockSize), blocks) != nil {
		return 0
	}
	content, complete := w.s.Salvage(w.copies.group, w.copies.id, w.size, off-skip, blocks)
	if !complete {
		return 0
	}
	return copy(p, content[skip:])
}
