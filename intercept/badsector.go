package intercept

import (
	"errors"
	"fmt"
	"slices"
	"syscall"

	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/target"
)

// A disk answers the read of a bad sector with EIO, and so does a file system whose own checksum fails. To readers that is damage like any
// other. But a disk that is away for a moment answers the same, so destaging gives a block up only where nothing can be lost by that (saveRun),
// or where the disk is known to be there (givesUp). Otherwise it tries again.

// unreadable reports whether err may be that of a bad sector.
func unreadable(err error) bool { return errors.Is(err, syscall.EIO) }

// readError is the error of a read of n bytes at off of a volume from one of its files, which what names.
func readError(err error, what string, off int64, n int) error {
	if unreadable(err) {
		return &target.MediumError{Off: off, Len: int64(n), Err: fmt.Errorf("%s: %w", what, err)}
	}
	return fmt.Errorf("%s at %d: %w", what, off, err)
}

// treatAsDamaged reports whether a block that is partly overwritten, and can not be read, counts as damaged. It is read twice, for the redo file and
// for the base, and must fail both times: between them the group's disk has made that file durable. Of an adopted image that proves nothing.
func (d *baseWriter) treatAsDamaged(b *base, block int64) bool {
	return b.path == "" && (d.preparingRedo || slices.Contains(d.redo.blocks, redoBlock{number: b.number, block: block, leaf: leaf.Bad}))
}
