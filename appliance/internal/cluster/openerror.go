package cluster

import (
	"fmt"
	"strings"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/raftstore/disk"
	"github.com/weirstor/weir/replicate/rpc"
)

// openError returns the error for a new disk that its node could not open. Scripts retry after api.ErrUnavailable, which helps only if
// an NBD server is down. A node reports its error as text alone.
func openError(d *rpc.DiskStatus) error {
	kind := api.ErrConflict
	switch {
	case strings.Contains(d.GetError(), disk.ErrPlace.Error()):
		kind = api.ErrInvalid
	case d.GetDisk().GetKind() == "nbd":
		kind = api.ErrUnavailable
	}
	return fmt.Errorf("%w: the disk was not added: %s", kind, d.GetError())
}
