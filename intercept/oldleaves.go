package intercept

import (
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/intercept/vfs"
)

// OldLeaves keeps the leaf table of a volume readable after its group is deleted. The leaves may be
// outdated, so they are only a starting point for a comparison.
type OldLeaves struct {
	file  vfs.File
	table *leaf.Table
}

// OpenOldLeaves opens the file of the table of volume v in a group's directory. The group may still
// be open.
func OpenOldLeaves(fs vfs.FS, dir string, v ident.VolumeID) (*OldLeaves, error) {
	_, name := baseNames(dir, v)
	f, err := fs.Open(name)
	if err != nil {
		return nil, err
	}
	return &OldLeaves{file: f}, nil
}

// Load reads the table's index, once the group is closed. It must succeed before Leaves and
// DataFrom are called.
func (o *OldLeaves) Load() error {
	_, mark, err := leaf.Inspect(o.file)
	if err == nil {
		o.table, err = leaf.OpenTable(o.file, mark)
	}
	return err
}

// Leaves is like Volume.Leaves, but returns the stored leaves whatever their scheme is.
func (o *OldLeaves) Leaves(_ leaf.Scheme, dst []leaf.Leaf, first int64) error {
	entries := make([]leaf.Entry, len(dst))
	err := o.table.Load(entries, first)
	for i, e := range entries {
		dst[i] = leafOrBad(e)
	}
	return err
}

// DataFrom is like Volume.DataFrom.
func (o *OldLeaves) DataFrom(off, end int64) int64 {
	block, _ := o.table.Find(off/leaf.BlockSize, alignUp(end)/leaf.BlockSize, notZero) // it stops at a damaged page
	return max(off, min(block*leaf.BlockSize, end))
}

// Close closes the file.
func (o *OldLeaves) Close() { o.file.Close() }
