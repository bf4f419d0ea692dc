package ext4

import (
	"errors"
	"fmt"

	"github.com/weirstor/weir/classify/fs"
)

var _ fs.Locator = (*FileSystem)(nil)

// flexGroups is how many block groups allocate together unless mke2fs is told otherwise ("Flexible Block Groups").
const flexGroups = 16

// InodesNear implements fs.Locator: those of the flexible group of off, then those of the one before, which overflows into it.
func (f *FileSystem) InodesNear(off int64, visit func(*fs.Inode) bool) error {
	t := &tables{FileSystem: f, fuel: fs.NewFuel(int64(f.blocks)), visit: visit, table: make([]byte, step), bitmap: make([]byte, f.block)}
	own := off / f.block / int64(f.blocksPerGroup) / flexGroups * flexGroups
	for _, first := range []int64{own, own - flexGroups} {
		for g := max(first, 0); g < min(first+flexGroups, int64(f.groups)); g++ {
			d, err := f.readGroup(uint64(g))
			if err == nil {
				err = t.group(uint64(g), d)
			}
			if errors.Is(err, errEnough) {
				return nil
			}
			if err != nil {
				return err
			}
		}
	}
	return nil
}

// Parent implements fs.Locator. ".." is the second entry; a directory within its inode begins with that number ("Inline Directories").
func (f *FileSystem) Parent(dir *fs.Inode) (uint64, error) {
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
