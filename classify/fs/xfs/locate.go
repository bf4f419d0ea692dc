package xfs

import (
	"cmp"
	"slices"

	"github.com/weirstor/weir/classify/fs"
	"github.com/weirstor/weir/target"
	"github.com/weirstor/weir/target/ranges"
)

// nearChunks limits the inode chunks that InodesNear visits.
const nearChunks = 2048

// InodesNear implements fs.Locator. It visits the inodes of the allocation group that contains off,
// nearest first.
func (f *FileSystem) InodesNear(off int64, visit func(*fs.Inode) bool) error {
	ag, block := uint64(off/f.block)/f.agBlocks, uint64(off/f.block)%f.agBlocks
	if ag >= f.ags {
		return nil
	}

	var chunks []chunk
	fuel := fs.NewReadBudget(int64(f.blocks))
	_, err := f.visitAG(ag, fs.NewReadBudget(nearChunks), func(c chunk) (bool, error) {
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

// Parent implements fs.Locator. The parent is in struct xfs_dir2_sf_hdr, or in the second entry of
// the first block.
func (f *FileSystem) Parent(dir *fs.Inode) (uint64, error) {
	if dir.Type != fs.Dir {
		return 0, nil
	}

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
	_, err := fs.ReadRuns(f.r, dir.Runs, b, 0)
	return be64(b, header+dotBytes), err
}

// Tables implements fs.Locator, for up to 64 million inodes.
func (f *FileSystem) Tables() (ranges.Set, error) {
	var out []target.Range
	err := f.visitChunks(fs.NewReadBudget(int64(f.blocks)), func(c chunk) (bool, error) {
		out = append(out, f.records(c)...)
		return len(out) < fs.MaxRuns, nil
	})
	return ranges.Union(out), err
}

// InodesAt implements fs.Locator.
func (f *FileSystem) InodesAt(in ranges.Set, visit func(*fs.Inode)) error {
	fuel := fs.NewReadBudget(int64(f.blocks))
	return f.visitChunks(fuel, func(c chunk) (bool, error) {
		var asked uint64
		for _, r := range in.Units(f.record(chunk{ag: c.ag, first: c.first}, 0).Off, f.inodeSize, chunkInodes) {
			asked |= (1<<r.Len - 1) << r.Off
		}

		if asked == 0 {
			return true, nil
		}

		c.free |= ^asked
		return f.visitChunk(c, fuel, func(ino *fs.Inode) bool {
			visit(ino)
			return true
		})
	})
}

// Free implements fs.Locator, from the tree of free space by block number.
func (f *FileSystem) Free(in ranges.Set) (ranges.Set, error) {
	var out []target.Range
	fuel, size := fs.NewReadBudget(int64(f.blocks)), int64(f.agBlocks)*f.block
	for ag := range f.ags {
		if len(in.Within(int64(ag)*size, size)) == 0 {
			continue
		}

		agf, err := f.header(ag, 1, "XAGF")
		if err != nil || agf == nil {
			return nil, err
		}

		t := &tree{f: f, ag: ag, magic: freeByBlock.magic, key: freeByBlock.key, fuel: fuel}
		t.leaf = func(b []byte, n int) (bool, error) {
			for i := range min(n, len(b)/8) {
				free := f.agSpan(ag, uint64(be32(b, 8*i)), uint64(be32(b, 8*i+4)))
				out = append(out, in.Within(free.Off, free.Len)...)
			}
			return len(out) < fs.MaxRuns, nil
		}

		if _, err := t.walk(uint64(be32(agf, freeByBlock.root)), int(be32(agf, freeByBlock.levels))-1); err != nil {
			return nil, err
		}
	}

	return ranges.Union(out), nil
}

// FreeSpaceWarning implements fs.Locator: the log must end with the record that an unmount writes.
func (f *FileSystem) FreeSpaceWarning() (string, error) {
	span := f.fsSpan(f.logStart, f.logBlocks)
	if f.logStart == 0 || span.Len == 0 {
		return "its log is on another device", nil
	}

	l := &logRing{f: f, off: span.Off, sectors: span.Len / logSector}
	head, err := l.head()
	if err != nil {
		return "", err
	}

	last, err := l.last(head)
	if last == nil || !last.unmount() || (last.at+last.sectors)%l.sectors != head {
		return fs.NotUnmounted, err
	}
	return "", nil
}
