package ext4

import (
	"context"
	"errors"
	"fmt"
	"math/bits"

	"github.com/weirstor/weir/classify/fs"
	"github.com/weirstor/weir/target/ranges"
)

// Audit implements fs.Locator. Inodes trusts the group descriptors and inode bitmaps, but e2fsck
// trusts the inode records and can recover files that damaged descriptors or bitmaps hide.
func (f *FileSystem) Audit(ctx context.Context, _ ranges.Set) (bool, error) {
	t := f.newTables(fs.NewReadBudget(2*int64(f.blocks)), nil)
	err := f.visitGroups(func(g uint64, d group) error {
		if sound, err := t.audit(g, d); err != nil {
			return fmt.Errorf("ext4 group %d: %w", g, err)
		} else if !sound {
			return errStopWalk
		}
		return ctx.Err()
	})
	if errors.Is(err, errStopWalk) {
		return false, nil
	}
	return err == nil, err
}

// audit checks the bitmaps of group g against the counters in its descriptor, and the inode bitmap
// against the records.
func (t *tables) audit(g uint64, d group) (bool, error) {
	if !t.inTree(d.blockBitmap) || !t.inTree(d.inodeBitmap) || !t.inTree(d.inodeTable) || d.inodeTable+t.inodeTableBlocks() > t.blocks {
		return false, nil
	}

	if !d.untouched && !t.clustered() {
		err := t.r.ReadAt(t.bitmap, int64(d.blockBitmap)*t.block)
		if n := min(t.blocksPerGroup, t.blocks-t.groupStart(g)); err != nil || n-ones(t.bitmap, n) != d.freeBlocks {
			return false, err
		}
	}

	if d.noInodes {
		return d.freeInodes == t.inodesPerGroup, nil
	}

	err := t.r.ReadAt(t.bitmap, int64(d.inodeBitmap)*t.block)
	if n := ones(t.bitmap, t.inodesPerGroup); err != nil || t.inodesPerGroup-n != d.freeInodes || n != ones(t.bitmap, d.used) {
		return false, err
	}
	return t.auditRecords(g, d)
}

// auditRecords reports whether t.bitmap marks every file as in use and every empty, unreserved
// record as free. An inode without links may be in use, because a frozen file system keeps deleted
// files that are still open.
func (t *tables) auditRecords(g uint64, d group) (bool, error) {
	per, reserved := uint64(int64(len(t.table))/t.inodeSize), max(firstInode, uint64(le32(t.sb[:], 0x54)))
	for first := uint64(0); first < d.used; first += per {
		n := min(per, d.used-first)
		if !t.fuel.Use(1 + int64(n)*t.inodeSize/t.block) {
			return false, nil
		}
		if err := t.r.ReadAt(t.table[:int64(n)*t.inodeSize], int64(d.inodeTable)*t.block+int64(first)*t.inodeSize); err != nil {
			return false, err
		}

		for i := first; i < first+n; i++ {
			raw := t.table[int64(i-first)*t.inodeSize:]
			listed, mode, links := t.bitmap[i/8]>>(i%8)&1 != 0, le16(raw, 0x0), le16(raw, 0x1a)
			if !listed && mode != 0 && links != 0 || listed && mode == 0 && g*t.inodesPerGroup+i+1 >= reserved {
				return false, nil
			}
		}
	}

	return true, nil
}

// ones counts the bits that are set among the first n.
func ones(bitmap []byte, n uint64) uint64 {
	count := 0
	for _, b := range bitmap[:n/8] {
		count += bits.OnesCount8(b)
	}
	if n%8 != 0 {
		count += bits.OnesCount8(bitmap[n/8] << (8 - n%8))
	}
	return uint64(count)
}
