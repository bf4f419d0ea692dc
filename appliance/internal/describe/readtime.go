package describe

import (
	"fmt"

	"github.com/dustin/go-humanize"

	"github.com/weirstor/weir/admin/api"
)

// assumedReadRate is the bytes per second at which a disk is read and hashed. Texts state it, so
// that readers can scale the estimate.
const assumedReadRate = 200 << 20

// ReadTime estimates how long the comparison of n bytes takes.
func ReadTime(n int64) string {
	return fmt.Sprintf("about %s for %s at %s/s", api.Age(max(1, float64(n)/assumedReadRate)), humanize.IBytes(uint64(n)), humanize.IBytes(assumedReadRate))
}
