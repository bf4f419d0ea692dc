package ext4

import (
	"errors"
	"fmt"

	"github.com/weirstor/weir/classify/fs"
	"github.com/weirstor/weir/target"
	"github.com/weirstor/weir/target/ranges"
)

// flexGroups is mke2fs's default number of block groups in a flex group ("Flexible Block Groups").
const flexGroups = 16

// InodesNear implements fs.Locator. It visits the inodes of the flex group that contains off, and
// then those of the previous flex group, whose files can overflow into it.
func (f *FileSystem) InodesNear(off int64, visit func(*fs.Inode) bool) error {
	t := f.newTables(fs.NewReadBudget(int64(f.blocks)), visit)
	own := off / f.block / int64(f.blocksPerGroup) / flexGroups * flexGroups
	for _, first := range []int64{own, own - flexGroups} {
		for g := max(first, 0); g < min(first+flexGroups, int64(f.groups)); g++ {
			d, err := f.readGroup(uint64(g))
			if err == nil {
				err = t.group(uint64(g), d)
			}
			if errors.Is(err, errStopWalk) {
				return nil
			}
			if err != nil {
				return err
			}
		}
	}

	return nil
}

// Parent implements fs.Locator. ".." is the second entry of a directory. An inline directory
// instead starts with the parent's inode number ("Inline Directories").
func (f *FileSystem) Parent(dir *fs.Inode) (uint64, error) {
	if dir.Type != fs.Dir {
		return 0, nil
	}
	if len(dir.Inline) >= 4 {
		return uint64(le32(dir.Inline, 0)), nil
	}
	if len(dir.Runs) == 0 {
		return 0, nil
	}

	b := make([]byte, 16)
	if err := f.r.ReadAt(b, dir.Runs[0].Off); err != nil {
		return 0, fmt.Errorf("ext4 directory %d: %w", dir.Number, err)
	}
	return uint64(le32(b, 12)), nil
}

// Tables implements fs.Locator.
func (f *FileSystem) Tables() (ranges.Set, error) {
	var out []target.Range
	err := f.visitGroups(func(_ uint64, d group) error {
		if d.used > 0 && f.inTree(d.inodeTable) {
			out = append(out, target.Range{Off: int64(d.inodeTable) * f.block, Len: int64(d.used) * f.inodeSize})
		}
		return nil
	})
	return ranges.Union(out), err
}

// InodesAt implements fs.Locator.
func (f *FileSystem) InodesAt(in ranges.Set, visit func(*fs.Inode)) error {
	t := f.newTables(fs.NewReadBudget(int64(f.blocks)), func(ino *fs.Inode) bool {
		visit(ino)
		return true
	})
	t.only = in
	return t.all()
}

// clustered reports whether one bit of the block bitmap covers several blocks (bigalloc).
func (f *FileSystem) clustered() bool {
	return le32(f.sb[:], 0x1c) != le32(f.sb[:], 0x18) || f.blocksPerGroup > 8*uint64(f.block)
}

// Free implements fs.Locator. Bitmaps of clusters ("Bigalloc") are not read.
func (f *FileSystem) Free(in ranges.Set) (ranges.Set, error) {
	if f.clustered() {
		return nil, nil
	}

	var out []target.Range
	bitmap, size := make([]byte, f.blocksPerGroup/8), int64(f.blocksPerGroup)*f.block
	err := f.visitGroups(func(g uint64, d group) error {
		switch off := int64(f.groupStart(g)) * f.block; {
		case len(in.Within(off, size)) == 0 || !f.inTree(d.blockBitmap):
		case d.untouched:
			out = append(out, target.Range{Off: off, Len: size})
		default:
			if err := f.r.ReadAt(bitmap, int64(d.blockBitmap)*f.block); err != nil {
				return fmt.Errorf("ext4 block bitmap of group %d: %w", g, err)
			}
			out = append(out, fs.ClearBits(bitmap, off, f.block)...)
		}
		return nil
	})
	return ranges.Union(out), err
}

// FreeSpaceWarning implements fs.Locator. A frozen file system, as in a snapshot, has the same
// s_state as an unmounted one.
func (f *FileSystem) FreeSpaceWarning() (string, error) {
	const unmounted = 1 // s_state: cleanly unmounted and without errors
	if f.recover || le16(f.sb[:], 0x3a) != unmounted {
		return fs.NotUnmounted, nil
	}
	if f.clustered() {
		return "it uses bigalloc, whose free space Weir does not read", nil
	}
	return "", nil
}
