package ntfs

import (
	"fmt"

	"github.com/weirstor/weir/classify/fs"
	"github.com/weirstor/weir/target"
	"github.com/weirstor/weir/target/ranges"
)

// Tables implements fs.Locator.
func (f *FileSystem) Tables() (ranges.Set, error) {
	var out []target.Range
	for _, r := range f.mft {
		out = append(out, target.Range{Off: r.Off, Len: r.Len})
	}
	return ranges.Union(out), nil
}

// InodesAt implements fs.Locator.
func (f *FileSystem) InodesAt(in ranges.Set, visit func(*fs.Inode)) error {
	var inTable []target.Range
	for _, run := range f.mft {
		for _, r := range in.Within(run.Off, run.Len) {
			inTable = append(inTable, target.Range{Off: run.File + r.Off - run.Off, Len: r.Len})
		}
	}

	fuel := fs.NewReadBudget(2 * f.records)
	for _, numbers := range ranges.Union(inTable).Units(0, f.record, f.records) {
		for n := numbers.Off; n < numbers.End(); n++ {
			ino, err := f.inode(uint64(n), fuel)
			if err != nil {
				return err
			}
			if ino != nil {
				visit(ino)
			}
		}
	}

	return nil
}

// InodesNear implements fs.Locator. All records lie in one table, so none is likelier than another.
func (f *FileSystem) InodesNear(_ int64, visit func(*fs.Inode) bool) error { return f.Inodes(visit) }

// Free implements fs.Locator, from $Bitmap.
func (f *FileSystem) Free(in ranges.Set) (ranges.Set, error) {
	ino, err := f.Inode(recordBitmap)
	if err != nil || ino == nil {
		return nil, err
	}

	const step = 256 // bytes of the bitmap; no cluster is smaller
	var out []target.Range
	bitmap, covers := make([]byte, step), 8*step*f.cluster
	for _, steps := range in.Units(0, covers, f.total/covers+1) {
		for i := steps.Off; i < steps.End(); i++ {
			off, n := offsetOf(ino.Runs, i*step)
			if n < step {
				break
			}
			if err := f.r.ReadAt(bitmap, off); err != nil {
				return nil, fmt.Errorf("ntfs bitmap at %d: %w", off, err)
			}
			out = append(out, fs.ClearBits(bitmap, i*covers, f.cluster)...)
		}
	}

	return ranges.Union(out), nil
}

// Parent implements fs.Locator. Each $FILE_NAME attribute starts with the parent's record number.
func (f *FileSystem) Parent(ino *fs.Inode) (uint64, error) {
	raw, err := f.readRecord(ino.Number)
	if err != nil || raw == nil {
		return 0, err
	}
	w := &file{f: f, ino: &fs.Inode{}, fuel: fs.NewReadBudget(2 * f.records)}
	w.attributes(raw)
	err = w.extensions(ino.Number)
	return w.parent, err
}
