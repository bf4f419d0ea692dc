package disk

import (
	"context"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/target/ranges"
)

// Overwritten describes the blocks that a change is about to replace on a disk.
type Overwritten struct {
	Group  ident.GroupID
	Volume ident.VolumeID
	Number uint64                          // of the point that the disk holds; 0 if unknown
	Blocks ranges.Set                      // counts blocks
	ReadAt func(p []byte, off int64) error // reads the disk's present content
}

// RescueFunc stores those of the blocks again that a recovery point needs, and that are damaged in
// the store. It returns the ones that are needed, but that it could not store.
type RescueFunc func(ctx context.Context, o Overwritten) (needed ranges.Set, err error)

// rescue keeps a change from destroying the last good copy of a block of an earlier point.
func (d *Disk) rescue(ctx context.Context, from mark, blocks ranges.Set) error {
	if d.opt.Rescue == nil || from.Known && from.Point.IsZero() {
		return nil
	}
	needed, err := d.opt.Rescue(ctx, Overwritten{d.spec.Group, d.spec.Volume, from.Number, blocks, d.backing.ReadAt})
	if err == nil {
		_, err = d.records.save(ctx, d.backing, needed)
	}
	return err
}
