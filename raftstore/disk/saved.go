package disk

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/weirstor/weir/intercept/durable"
	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/target/crc32c"
	"github.com/weirstor/weir/target/ranges"
)

// savedPath returns a timestamped path for a copy of blocks that are about to be overwritten.
func (r *records) savedPath() string {
	return fmt.Sprintf("%s-saved-%s", r.sidecarPath(), time.Now().UTC().Format("20060102T150405.000000000"))
}

// Constants of the file format for saved blocks. See docs/format-store.md.
const (
	savedVersion   = 1
	savedHeadBytes = 8 + 8
	savedRunBytes  = 8 + 8 + 4
)

var savedMagic = [8]byte{'W', 'E', 'I', 'R', 'S', 'A', 'V', 'E'}

// save durably copies blocks of the disk to a new file and returns its path, or "" if blocks is empty.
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
