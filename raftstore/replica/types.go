package replica

import (
	"context"
	"fmt"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/raftstore/disk"
	"github.com/weirstor/weir/replicate/chain"
	"github.com/weirstor/weir/replicate/pack"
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

// Disks are described by package disk.
type (
	DiskSpec   = disk.Spec
	DiskStatus = disk.Status
	Report     = disk.Report
)

// Entry is one committed point of a group. Number grows by commit within the group, on all timelines; neither it nor
// the commit ever changes.
type Entry struct {
	Number uint64
	Commit *chain.Commit
	From   Commits // for Reconcile, in place of Commit: it is asked when the point is to be taken in
}

// withCommit returns e with its Commit.
func (e Entry) withCommit() (_ Entry, err error) {
	if e.Commit == nil {
		e.Commit, err = e.From.Commit(e.Number)
	}
	return e, err
}

// Commits has the commits of a group's points, by number.
type Commits interface {
	Commit(number uint64) (*chain.Commit, error)
}

// FetchFunc returns a wire pack of the group from wherever it can be had. An error that is packs.ErrNotFound says that
// nobody has it any more.
type FetchFunc func(ctx context.Context, group ident.GroupID, id pack.ID) ([]byte, error)

// Peer reads points from another replica of the same group. It picks the replica by the point's group. An error is ErrNowhere when all
// have answered that they do not store the point. Safe for concurrent use.
type Peer interface {
	// ReadPoint returns n bytes of the volume at off; the caller owns them.
	ReadPoint(ctx context.Context, p ident.Point, v ident.VolumeID, off int64, n int) ([]byte, error)
	// Leaves returns the leaves of count blocks from block first on.
	Leaves(ctx context.Context, p ident.Point, v ident.VolumeID, first uint64, count int) ([]leaf.Leaf, error)
	// Extents describes [off, off+n) in address order.
	Extents(ctx context.Context, p ident.Point, v ident.VolumeID, off, n int64) ([]target.Extent, error)
}

// ChangeLister is a Peer that can tell where two points differ, as Point.ExplainSince does.
type ChangeLister interface {
	Changes(ctx context.Context, p, since ident.Point, v ident.VolumeID, off, n int64) (Explanation, error)
}

// MismatchError says that a volume, as taken in by this node, is not what the gateway had. Nothing of the point is
// offered. It is ErrMismatch.
type MismatchError struct {
	Point     ident.Point
	Volume    ident.VolumeID
	Got, Want leaf.State
	Ranges    []target.Extent // where the difference lies, as narrowly as is known
}

func (e *MismatchError) Error() string {
	return fmt.Sprintf("%v: point %v, volume %s: state is %v, commit says %v (%d ranges suspected)",
		ErrMismatch, e.Point, e.Volume, e.Got, e.Want, len(e.Ranges))
}

func (e *MismatchError) Unwrap() error { return ErrMismatch }
