package protect

import (
	"context"

	"github.com/weirstor/weir/admin/api"
)

// Target is the gateway that holds the copies of machines. Its methods are safe for concurrent use,
// keep no slice, and return the errors of package api. The calls of a round that is no longer open
// fail with api.ErrConflict.
type Target interface {
	// Report renews the lease of the open round and returns the gateway's orders. It waits for up
	// to two seconds while they are unchanged.
	Report(ctx context.Context, machine string, in api.ProtectorReport) (api.ProtectorOrders, error)

	// BeginRound opens a round, and aborts any round that the same source has left open.
	BeginRound(ctx context.Context, machine string, in api.RoundBegin) (api.Round, error)

	// RoundHashes returns the ChunkHash of each chunk of the copy's current content in [off,
	// off+n). off is a multiple of ChunkBytes, and n is at most api.RoundHashesMax. From then on,
	// the disk has no Since until a round is sealed, unless at.Check is set. The hashes use the
	// round's HashKey, and at.Keyed must be set.
	RoundHashes(ctx context.Context, at api.RoundDiskName, off, n int64) ([]uint64, error)

	// WriteRound writes at most api.RoundWriteMax bytes. They are durable only once the round is
	// sealed.
	WriteRound(ctx context.Context, at api.RoundDiskName, p []byte, off int64) error

	// ZeroRound makes a range read as zeroes.
	ZeroRound(ctx context.Context, at api.RoundDiskName, off, n int64) error

	// SealRound returns once the round is on stable storage at the gateway. It does not wait for
	// the provider.
	SealRound(ctx context.Context, machine, round string, in api.RoundSeal) (api.SealedRound, error)

	// AbortRound ends the round without a recovery point.
	AbortRound(ctx context.Context, machine, round string, in api.RoundAbort) error
}
