package disk

import (
	"fmt"

	"golang.org/x/sys/unix"

	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/intercept/vfs/reserve"
)

// checkSpace stops the first fill of a raw file before n more bytes would use the reserve of its
// file system. Later changes may use the reserve, because a disk that stops between two points is
// of no use in a failover.
func (d *Disk) checkSpace(n int64) error {
	if d.spec.Kind != Raw || !d.side.From.Point.IsZero() {
		return nil
	}

	space := reserve.Measure(d.spec.Place)
	if n <= space.Available() {
		return nil
	}

	var st unix.Stat_t
	_ = unix.Stat(d.spec.Place, &st) // after an error, no block counts as allocated
	if err := space.Check("the rest of the first fill", d.side.Blocks.Len()*leaf.BlockSize-st.Blocks*512); err != nil {
		return fmt.Errorf("%w. The recovery points are not affected", err)
	}
	return nil
}
