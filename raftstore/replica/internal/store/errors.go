package store

import (
	"errors"
	"fmt"

	"github.com/weirstor/weir/raftstore/index"
	"github.com/weirstor/weir/raftstore/keys"
	"github.com/weirstor/weir/raftstore/packs/storepack"
	"github.com/weirstor/weir/target"
	"github.com/weirstor/weir/target/errkind"
)

// Errors that callers may need to distinguish. Package replica exports them under the same names.
var (
	ErrNotIngested = errkind.NotHere.Errorf("point is not stored by this node")
	ErrNoReplica   = errkind.NotHere.Errorf("no other replica stores the point")
	ErrNoGoodCopy  = errors.New("no other replica can read the range")
	ErrNoVolume    = errkind.NotFound.Errorf("volume is not part of the point")
	ErrNoDisk      = errkind.NotFound.Errorf("no such disk on this node")
	ErrMismatch    = errkind.Damaged.Errorf("content does not have the state hash of its commit")
	ErrClosed      = errkind.NotHere.Errorf("replica is closed")
)

// MapNoPoint wraps index.ErrNoPoint in ErrNotIngested, and returns other errors unchanged.
func MapNoPoint(err error) error {
	if errors.Is(err, index.ErrNoPoint) {
		return fmt.Errorf("%w: %w", ErrNotIngested, err)
	}
	return err
}

// IsNoPoint reports whether err means that the index does not have a point.
func IsNoPoint(err error) bool { return errors.Is(err, index.ErrNoPoint) }

// IgnoreNoPoint returns nil if err only says that a point has been forgotten, and err otherwise.
func IgnoreNoPoint(err error) error {
	if IsNoPoint(err) {
		return nil
	}
	return err
}

// IsDamage reports whether err means that content is lost, rather than unreachable or locked by a
// missing key.
func IsDamage(err error) bool {
	return errors.Is(err, storepack.ErrDamaged) || errors.Is(err, storepack.ErrNotFound)
}

// ReadError returns the error for n unreadable bytes at off. It is a *target.MediumError, unless a
// key is missing or the bucket is unreachable. Those cases are not damage, and a copy from a peer
// would not help.
func ReadError(off, n int64, err error) error {
	if errors.Is(err, keys.ErrKey) || errors.Is(err, storepack.ErrUnreachable) {
		return fmt.Errorf("%d bytes at %d: %w", n, off, err)
	}
	return &target.MediumError{Off: off, Len: n, Err: err}
}
