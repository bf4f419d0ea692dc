package raftstore

import (
	"context"
	"errors"
	"fmt"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/weirstor/weir/raftstore/disk"
	"github.com/weirstor/weir/raftstore/packs"
	"github.com/weirstor/weir/raftstore/packs/storepack"
	"github.com/weirstor/weir/raftstore/replica"
	"github.com/weirstor/weir/raftstore/room"
	"github.com/weirstor/weir/replicate/lend"
	"github.com/weirstor/weir/replicate/pack"
	"github.com/weirstor/weir/replicate/rpc"
	"github.com/weirstor/weir/target"
)

// statusOf is rpc.ToStatus for what calls return, those included that end because the node or the caller does.
func (g *gate) statusOf(err error) error {
	if g.ctx.Err() != nil && errors.Is(err, context.Canceled) {
		return status.Errorf(codes.Unavailable, "node %s is closing", g.raft.Name())
	}
	st := rpc.ToStatus(translate(err))
	if status.Code(st) == codes.Internal && (errors.Is(err, context.Canceled) || errors.Is(err, context.DeadlineExceeded)) {
		return status.FromContextError(err).Err()
	}
	return st
}

// translate gives errors of the rooms below the meaning that callers know.
func translate(err error) error {
	if errors.Is(err, storepack.ErrUnreachable) && !errors.Is(err, packs.ErrFull) && !errors.Is(err, rpc.ErrBucketAway) {
		err = fmt.Errorf("%w: %w", rpc.ErrBucketAway, err)
	}
	var medium *target.MediumError // of what is stored here, even when a pack that does not check is the reason
	if errors.As(err, &medium) && !errors.Is(err, rpc.ErrDamaged) {
		return fmt.Errorf("%w: %w", rpc.ErrDamaged, err)
	}
	for _, t := range []struct{ from, to error }{
		{packs.ErrFull, rpc.ErrFull},
		{storepack.ErrFull, rpc.ErrFull},
		{room.ErrFull, rpc.ErrFull},
		{packs.ErrNotFound, rpc.ErrUnknown},
		{packs.ErrDamaged, rpc.ErrDamaged},
		{lend.ErrBad, rpc.ErrBadRequest},
		{pack.ErrCorrupt, rpc.ErrBadRequest},
		{pack.ErrTruncated, rpc.ErrBadRequest},
		{pack.ErrVersion, rpc.ErrBadRequest},
		{replica.ErrNotIngested, rpc.ErrNotIngested},
		{replica.ErrMismatch, rpc.ErrDamaged},
		{replica.ErrNoVolume, rpc.ErrUnknown},
		{replica.ErrNoDisk, rpc.ErrUnknown},
		{replica.ErrClosed, rpc.ErrNotIngested},
		{disk.ErrNoPoint, rpc.ErrBadRequest},
		{target.ErrOutOfRange, rpc.ErrBadRequest},
	} {
		if errors.Is(err, t.from) && !errors.Is(err, t.to) {
			return fmt.Errorf("%w: %w", t.to, err)
		}
	}
	return err
}
