package cluster

import (
	"fmt"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/replicate/rpc"
)

// openError returns the error for a new disk that its node could not open. Scripts retry after
// api.ErrUnavailable, which helps only if an NBD server is down.
func openError(d *rpc.DiskStatus) error {
	kind := api.ErrConflict
	switch {
	case d.GetPlaceRefused():
		kind = api.ErrInvalid
	case d.GetDisk().GetKind() == "nbd":
		kind = api.ErrUnavailable
	}
	return fmt.Errorf("%w: the disk was not added: %s", kind, d.GetError())
}
