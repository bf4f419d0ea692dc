package ingest

import (
	"context"
	"fmt"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/raftstore/packs"
	"github.com/weirstor/weir/raftstore/replica/internal/group"
	"github.com/weirstor/weir/raftstore/replica/internal/store"
	"github.com/weirstor/weir/replicate/codec"
	"github.com/weirstor/weir/replicate/pack"
	"github.com/weirstor/weir/target"
)

// Options configure the Workers. The first five fields have the meaning that they have in replica.Options.
type Options struct {
	Packs    *packs.Store
	Fetch    FetchFunc
	Peer     Peer
	Decode   DecodeFunc
	HasQuota func(ident.GroupID) bool

	SmallPoints   int   // small points that are ingested at the same time
	LargePoints   int   // large points that are ingested at the same time
	PoolSize      int   // goroutines that work on one large point
	AssemblyBytes int64 // changed blocks of one point that are held in memory
	FastWireBytes int64 // overrides fastWireBytes in tests
}

// Hooks connect the Workers to the rest of the replica. They are called with the work lock of the group held.
type Hooks struct {
	Forget   func(*group.Group) error // removes points that are no longer retained
	Ingested func(ident.GroupID)      // announces a new point; it must not block
	Compact  func()                   // announces packs that may need recompression; it must not block
}

// DecodeFunc turns wire packs into chunks; it is codec.Decode.
type DecodeFunc func(ctx context.Context, read func(i int) ([]byte, error), to codec.Target) error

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
	Changes(ctx context.Context, p, since ident.Point, v ident.VolumeID, off, n int64) (store.Explanation, error)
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
		store.ErrMismatch, e.Point, e.Volume, e.Got, e.Want, len(e.Ranges))
}

func (e *MismatchError) Unwrap() error { return store.ErrMismatch }
