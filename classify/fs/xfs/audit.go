package xfs

import (
	"context"
	"fmt"

	"github.com/weirstor/weir/classify/fs"
	"github.com/weirstor/weir/target/ranges"
)

// Audit implements fs.Locator. Inodes trusts the inode B+trees and skips their damaged blocks, but
// xfs_repair can recover the files that such damage hides.
func (f *FileSystem) Audit(ctx context.Context, _ ranges.Set) (bool, error) {
	fuel := fs.NewReadBudget(int64(f.blocks))
	for ag := range f.ags {
		if sound, err := f.auditFree(ag, fuel); !sound || err != nil {
			return false, err
		}
		if sound, err := f.auditInodes(ctx, ag, fuel); !sound || err != nil {
			return false, err
		}
	}
	return true, nil
}

// auditFree checks the free space tree against agf_freeblks.
func (f *FileSystem) auditFree(ag uint64, fuel *fs.ReadBudget) (bool, error) {
	agf, err := f.header(ag, 1, "XAGF")
	if err != nil || agf == nil {
		return false, err
	}

	free := uint64(0)
	t := &tree{f: f, ag: ag, magic: freeByBlock.magic, key: freeByBlock.key, fuel: fuel}
	t.leaf = func(b []byte, n int) (bool, error) {
		for i := range min(n, len(b)/8) {
			free += uint64(be32(b, 8*i+4))
		}
		return true, nil
	}

	_, err = t.walk(uint64(be32(agf, freeByBlock.root)), int(be32(agf, freeByBlock.levels))-1)
	return free == uint64(be32(agf, 52)), err
}

// auditInodes checks the inode tree against agi_count, agi_freecount and the inode records.
func (f *FileSystem) auditInodes(ctx context.Context, ag uint64, fuel *fs.ReadBudget) (bool, error) {
	agi, err := f.header(ag, 2, "XAGI")
	if err != nil || agi == nil {
		return false, err
	}

	var all, free uint64
	raw := make([]byte, f.inodeSize)
	sound, err := f.visitAG(ag, fuel, func(c chunk) (bool, error) {
		for i := range uint64(chunkInodes) {
			record := f.record(c, i)
			if record.Len == 0 {
				continue
			}
			if err := f.r.ReadAt(raw, record.Off); err != nil {
				return false, fmt.Errorf("xfs inode at %d: %w", record.Off, err)
			}
			if f.inUse(raw) != (c.free>>i&1 == 0) {
				return false, nil
			}
			all, free = all+1, free+c.free>>i&1
		}

		return fuel.Use(1 + chunkInodes*f.inodeSize/f.block), ctx.Err()
	})
	return sound && all == uint64(be32(agi, 16)) && free == uint64(be32(agi, 28)), err
}
