package intercept

import (
	"path/filepath"
	"strings"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/intercept/vfs"
)

// OldContent reads the volume data that remains in a group's directory. The data is unverified, so the caller must check each
// block's leaf before using it. It is safe for concurrent use until Close.
type OldContent struct{ files map[ident.VolumeID]vfs.File }

// OpenOldContent opens the bases in dir and skips any that cannot be opened. The group must not be open. A missing directory is
// treated as empty.
func OpenOldContent(fs vfs.FS, dir string) *OldContent {
	o := &OldContent{files: make(map[ident.VolumeID]vfs.File)}
	names, _ := fs.List(dir) // without a directory there is nothing to reuse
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

// ReadAt fills p from offset off of a volume, and reports whether it succeeded.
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
