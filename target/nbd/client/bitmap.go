package client

import (
	"context"
	"errors"
	"fmt"
	"math"
)

// Constants from QEMU's docs/interop/nbd.rst.
const (
	dirtyBitmapContext = "qemu:dirty-bitmap:"
	extentDirty        = 1 << 0
)

// bitmapStatusMax is the most bytes in one request for a bitmap. A bitmap is in memory, so even a
// long request is quick.
const bitmapStatusMax = math.MaxUint32 &^ (1<<20 - 1)

// ReadDirtyBitmap connects to p, and calls dirty for each range that QEMU's dirty bitmap of that
// name marks, in address order. It fails if the export does not offer the bitmap, and returns the
// first error of dirty. ctx applies to the whole call.
func ReadDirtyBitmap(ctx context.Context, p Place, name string, dirty func(off, n int64) error) (err error) {
	c, err := open(ctx, p, dirtyBitmapContext+name)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, c.Close()) }()
	defer context.AfterFunc(ctx, func() { c.fail(context.Cause(ctx)) })()

	if !c.hasAllocation {
		return fmt.Errorf("export %q at %s has no dirty bitmap %q", p.Export, p.Address, name)
	}

	for off := int64(0); off < c.Size; {
		extents, err := c.blockStatus(off, min(c.Size-off, bitmapStatusMax, math.MaxInt))
		if err != nil {
			return fmt.Errorf("reading dirty bitmap %q at %d: %w", name, off, err)
		}

		for _, e := range extents {
			if e.Flags&extentDirty != 0 {
				if err := dirty(off, e.Len); err != nil {
					return err
				}
			}
			off += e.Len
		}
	}

	return nil
}
