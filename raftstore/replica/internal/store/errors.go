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

// What a caller may have to tell apart.
var (
	ErrNotIngested = errkind.NotHere.Errorf("point is not stored by this node")
	ErrNowhere     = errkind.NotHere.Errorf("no other replica stores the point")
	ErrNoVolume    = errkind.NotFound.Errorf("volume is not part of the point")
	ErrNoDisk      = errkind.NotFound.Errorf("no such disk on this node")
	ErrMismatch    = errkind.Damaged.Errorf("content does not have the state hash of its commit")
	ErrClosed      = errkind.NotHere.Errorf("replica is closed")
)

// MapNoPoint turns the index's way of saying that a point is not there into this package's.
func MapNoPoint(err error) error {
	if errors.Is(err, index.ErrNoPoint) {
		return fmt.Errorf("%w: %w", ErrNotIngested, err)
	}
	return err
}

func IsNoPoint(err error) bool { return errors.Is(err, index.ErrNoPoint) }

// IgnoreNoPoint makes nothing of a point that was forgotten meanwhile.
func IgnoreNoPoint(err error) error {
	if IsNoPoint(err) {
		return nil
	}
	return err
}

// IsDamage reports whether err says that content is gone, rather than that it can not be reached or opened now.
func IsDamage(err error) bool {
	return errors.Is(err, storepack.ErrDamaged) || errors.Is(err, storepack.ErrNotFound)
}

// ReadError says that n bytes at off can not be read. That a key is missing, or the bucket away, is no damage, and nothing
// that a copy mends.
func ReadError(off, n int64, err error) error {
	if errors.Is(err, keys.ErrKey) || errors.Is(err, storepack.ErrUnreachable) {
		return fmt.Errorf("%d bytes at %d: %w", n, off, err)
	}
	return &target.MediumError{Off: off, Len: n, Err: err}
}
