package disk

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/weirstor/weir/intercept/durable"
	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/target/crc32c"
	"github.com/weirstor/weir/target/ranges"
)

// savedPath returns a timestamped path for a copy of blocks that are about to be overwritten.
func (r *records) savedPath() string {
	return r.sidecarPath() + savedInfix + time.Now().UTC().Format("20060102T150405.000000000")
}

// Constants of the file format for saved blocks. See docs/dev/formats/store.md.
const (
	savedInfix     = "-saved-"
	savedVersion   = 1
	savedHeadBytes = 8 + 8
	savedRunBytes  = 8 + 8 + 4
)

var savedMagic = [8]byte{'W', 'E', 'I', 'R', 'S', 'A', 'V', 'E'}

// save durably copies blocks of the disk to a new file and returns its path, or "" if blocks is
// empty.
func (r *records) save(ctx context.Context, from Backing, blocks ranges.Set) (path string, err error) {
	if len(blocks) == 0 {
		return "", nil
	}

	path = r.savedPath()
	f, err := r.fs.OpenReadWrite(path, durable.Category)
	if err != nil {
		return "", fmt.Errorf("saving the blocks to be overwritten: %w", err)
	}

	err = saveTo(ctx, from, f, blocks)
	if err == nil {
		err = f.SyncData()
	}
	if err = errors.Join(err, f.Close()); err == nil {
		err = durable.SyncDir(r.fs, r.fs.PathDir(path))
	}
	if err != nil {
		return "", errors.Join(fmt.Errorf("saving the blocks to be overwritten: %w", err), r.fs.Remove(path))
	}

	r.log.Warn("the disk's old blocks were saved before being overwritten", "file", path, "blocks", blocks.Len())
	return path, nil
}

func saveTo(ctx context.Context, from Backing, f vfs.File, blocks ranges.Set) error {
	head := append(append([]byte(nil), savedMagic[:]...), savedVersion, 0, 0, 0, 0, 0, 0, 0)
	if _, err := f.WriteAt(head, 0); err != nil {
		return err
	}

	at := int64(savedHeadBytes)
	b := make([]byte, savedRunBytes+stepBlocks*leaf.BlockSize)
	return eachStep(blocks, func(first, count uint64) error {
		if err := ctx.Err(); err != nil {
			return err
		}

		data := b[savedRunBytes : savedRunBytes+count*leaf.BlockSize]
		if err := from.ReadAt(data, int64(first)*leaf.BlockSize); err != nil {
			return err
		}

		binary.LittleEndian.PutUint64(b, first)
		binary.LittleEndian.PutUint64(b[8:], count)
		binary.LittleEndian.PutUint32(b[16:], crc32c.Update(crc32c.Sum(b[:16]), data))
		n, err := f.WriteAt(b[:savedRunBytes+len(data)], at)
		at += int64(n)
		return err
	})
}

// savedCopies returns a Copy for each file with saved blocks of the disk. It does not need the work
// mutex.
func (r *records) savedCopies() (copies []Copy) {
	dir, prefix := r.fs.PathDir(r.sidecarPath()), r.fs.PathBase(r.sidecarPath())+savedInfix
	names := within(dir, func() []string {
		names, _ := r.fs.List(dir) // an unreadable directory has no copies to offer
		return names
	})

	for _, name := range names {
		if path := r.fs.PathJoin(dir, name); strings.HasPrefix(name, prefix) {
			copies = append(copies, func(p []byte, off int64) bool {
				return readWithin(path, p, func(p []byte) bool { return readSaved(r.fs, path, p, off) })
			})
		}
	}

	return copies
}

// readSaved copies the saved blocks that overlap p, which begins at off, and reports whether there
// were any. It ignores the checksums, because the caller verifies each block.
func readSaved(fsys vfs.FS, path string, p []byte, off int64) (found bool) {
	f, err := fsys.Open(path)
	if err != nil {
		return false
	}
	defer f.Close()

	var head [savedRunBytes]byte
	for at, end := int64(savedHeadBytes), off+int64(len(p)); ; {
		_, err := f.ReadAt(head[:], at)
		first, count := binary.LittleEndian.Uint64(head[:]), binary.LittleEndian.Uint64(head[8:])
		if err != nil || first >= blockCount(end) || count == 0 || count > stepBlocks {
			return found
		}
		start, n := int64(first)*leaf.BlockSize, int64(count)*leaf.BlockSize
		if from, to := max(start, off), min(start+n, end); from < to {
			got, _ := f.ReadAt(p[from-off:to-off], at+savedRunBytes+from-start)
			found = found || got > 0
		}
		at += savedRunBytes + n
	}
}
