package xfs

import (
	"cmp"
	"slices"

	"github.com/weirstor/weir/classify/fs"
)

var _ fs.Locator = (*FileSystem)(nil)

// nearChunks is how many chunks of inodes count as near.
const nearChunks = 2048

// InodesNear implements fs.Locator: those of the allocation group of off that lie nearest to it.
func (f *FileSystem) InodesNear(off int64, visit func(*fs.Inode) bool) error {
	ag, block := uint64(off/f.block)/f.agBlocks, uint64(off/f.block)%f.agBlocks
	if ag >= f.ags {
		return nil
	}
	var chunks []chunk
	fuel := fs.NewFuel(int64(f.blocks))
	_, err := f.visitAG(ag, fs.NewFuel(nearChunks), func(c chunk) (bool, error) {
		chunks = append(chunks, c)
		return true, nil
	})
	distance := func(c chunk) uint64 { return max(c.first>>f.inopLog, block) - min(c.first>>f.inopLog, block) }
	slices.SortFunc(chunks, func(a, b chunk) int { return cmp.Compare(distance(a), distance(b)) })
	for i, more := 0, true; more && err == nil && i < min(len(chunks), nearChunks); i++ {
		more, err = f.visitChunk(chunks[i], fuel, visit)
	}
	return err
}

// Parent implements fs.Locator. It stands in struct xfs_dir2_sf_hdr, or is the second entry of the first block.
func (f *FileSystem) Parent(dir *fs.Inode) (uint64, error) {
	switch b := dir.Inline; {
	case len(b) >= 10 && b[1] != 0:
		return be64(b, 2), nil
	case len(b) >= 6:
		return uint64(be32(b, 2)), nil
	}
	const dotBytes = 16
	header := 16
	if f.v5 {
		header = 64
	}
	b := make([]byte, header+dotBytes+8)
	err := f.readDirBlock(dir, 0, b)
	return be64(b, header+dotBytes), err
}
