package intercept

import (
	"errors"
	"fmt"
	"slices"
	"syscall"

	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/target"
)

// Reading a bad sector fails with EIO, as does reading a block whose file system checksum is wrong. Readers treat that like any
// other damage. However, a disk that is briefly offline also returns EIO. Destaging therefore marks an unreadable block as
// damaged only if no data can be lost that way (saveRun) or if the disk is known to be online (treatAsDamaged). Otherwise it
// retries.

// unreadable reports whether err may be caused by a bad sector.
func unreadable(err error) bool { return errors.Is(err, syscall.EIO) }

// readError wraps the error from reading n bytes at offset off of a volume. what names the file that was read.
func readError(err error, what string, off int64, n int) error {
	if unreadable(err) {
		return &target.MediumError{Off: off, Len: int64(n), Err: fmt.Errorf("%s: %w", what, err)}
	}
	return fmt.Errorf("%s at %d: %w", what, off, err)
}

// treatAsDamaged reports whether a partly overwritten block that cannot be read counts as damaged. The block is read twice,
// once for the redo file and once for the base, and both reads must fail. The redo file is synced between them, which shows
// that the group's disk is online. That proves nothing for an adopted image, which may be on another disk.
func (d *baseWriter) treatAsDamaged(b *base, block int64) bool {
	return b.path == "" && (d.preparingRedo || slices.Contains(d.redo.blocks, redoBlock{number: b.number, block: block, leaf: leaf.Bad}))
}
