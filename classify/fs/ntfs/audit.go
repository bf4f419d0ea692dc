package ntfs

import (
	"context"
	"fmt"

	"github.com/weirstor/weir/classify/fs"
	"github.com/weirstor/weir/target/ranges"
)

// recordSpare is the first of the records below recordFirst that are reserved for future use.
// Programs differ in how they mark these records.
const recordSpare = 12

// Audit implements fs.Locator. Inodes skips records that are torn or not flagged as in use, so
// Audit checks the records against the bitmap of $MFT. Inodes also finds only a limited number of
// extension records, and only through attribute lists, so Audit checks each extension record
// directly against free.
func (f *FileSystem) Audit(ctx context.Context, free ranges.Set) (bool, error) {
	raw, err := f.readRecord(recordMFT)
	if err != nil || raw == nil {
		return false, err
	}

	table := &file{f: f, fuel: fs.NewReadBudget(maxExtensions), ino: &fs.Inode{}}
	table.attributes(raw)
	if err := table.extensions(recordMFT); err != nil {
		return false, err
	}

	const step = 256 // bytes of the bitmap; no cluster is smaller
	bitmap := make([]byte, step)
	for n := range max(f.records, 8*min(table.bitmap.size, f.total/f.record/8)) {
		if n%(8*step) == 0 {
			if err := ctx.Err(); err != nil {
				return false, err
			}
			if err := f.readStep(table.bitmap, bitmap, n/8); err != nil {
				return false, err
			}
		}

		raw, err := f.readRecord(uint64(n))
		if err != nil {
			return false, err
		}

		inUse, listed := raw != nil && le16(raw, 0x16)&flagInUse != 0, bitmap[n/8%step]>>(n%8)&1 != 0
		if inUse != listed && (n < recordSpare || n >= recordFirst) {
			return false, nil
		}

		if inUse && le64(raw, 0x20) != 0 {
			w := &file{f: f, ino: &fs.Inode{}} // without a type, all attributes go to w.extra
			w.attributes(raw)
			if free.Touches(fs.Places(w.extra.runs)...) {
				return false, nil
			}
		}
	}

	return true, nil
}

// readStep fills p from offset at of a stream. The range must lie within one cluster. Missing bytes
// read as zeroes.
func (f *FileSystem) readStep(s stream, p []byte, at int64) error {
	clear(p)
	copy(p, s.inline[min(at, int64(len(s.inline))):])
	off, n := offsetOf(s.runs, at)
	if n = min(n, int64(len(p)), min(s.size, s.written)-at); n <= 0 {
		return nil
	}
	if err := f.r.ReadAt(p[:n], off); err != nil {
		return fmt.Errorf("ntfs attribute at %d: %w", off, err)
	}
	return nil
}
