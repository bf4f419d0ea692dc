package convert

import (
	"errors"
	"fmt"

	"github.com/weirstor/weir/raftstore/packs"
	"github.com/weirstor/weir/raftstore/packs/storepack"
	"github.com/weirstor/weir/replicate/rpc"
	"github.com/weirstor/weir/target"
	"github.com/weirstor/weir/target/errkind"
)

// Translate wraps err in the rpc error that represents its kind on the wire, unless err already
// matches it.
func Translate(err error) error {
	if errors.Is(err, storepack.ErrUnreachable) && !errors.Is(err, packs.ErrFull) && !errors.Is(err, rpc.ErrBucketUnavailable) {
		err = fmt.Errorf("%w: %w", rpc.ErrBucketUnavailable, err)
	}

	var medium *target.MediumError // stored data is damaged, even if the cause is an invalid pack
	if errors.As(err, &medium) {
		if errors.Is(err, rpc.ErrDamaged) { // another replica has answered the same
			return err
		}
		return fmt.Errorf("%w: %w", rpc.ErrDamaged, err)
	}

	for _, t := range []struct{ from, to error }{
		{errkind.Full, rpc.ErrFull},
		{errkind.NotFound, rpc.ErrUnknown},
		{errkind.Damaged, rpc.ErrDamaged},
		{errkind.Invalid, rpc.ErrBadRequest}, {target.ErrOutOfRange, rpc.ErrBadRequest},
		{errkind.NotHere, rpc.ErrNotIngested},
	} {
		if errors.Is(err, t.from) && !errors.Is(err, t.to) {
			return fmt.Errorf("%w: %w", t.to, err)
		}
	}

	return err
}
