package intercept

import (
	"path/filepath"
	"strings"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/intercept/vfs"
)

// OldContent reads what the folder of a group still holds of its volumes. Nothing is known of it: who uses a block of it
// compares its leaf first. Safe for concurrent use until Close.
type OldContent struct{ files map[ident.VolumeID]vfs.File }

// OpenOldContent opens the bases in dir as far as they can be opened; the group there must not be open. A folder that is not
// there holds nothing.
func OpenOldContent(fs vfs.FS, dir string) *OldContent {
	o := &OldContent{files: make(map[ident.VolumeID]vfs.File)}
	names, _ := fs.List(dir) // without a folder there is nothing to reuse
	for _, name := range names {
		stem, isBase := strings.CutPrefix(name, basePrefix)
		text, isRaw := strings.CutSuffix(stem, rawSuffix)
		id, err := ident.ParseUUID(text)
		if !isBase || !isRaw || err != nil {
			continue
		}
		if f, err := fs.Open(filepath.Join(dir, name)); err == nil {
			o.files[ident.VolumeID{UUID: id}] = f
		}
	}
	return o
}

// ReadAt fills p from byte off of a volume; false when that can not be read.
func (o *OldContent) ReadAt(v ident.VolumeID, p []byte, off int64) bool {
	f := o.files[v]
	if f == nil {
		return false
	}
	n, err := f.ReadAt(p, off)
	return err == nil && n == len(p)
}

// Close closes the files.
func (o *OldContent) Close() {
	for _, f := range o.files {
		f.Close()
	}
}
