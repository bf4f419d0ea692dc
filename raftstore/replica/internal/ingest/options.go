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

// Options configure the Workers. The first four fields have the meaning that they have in
// replica.Options.
type Options struct {
	Packs  *packs.Store
	Fetch  FetchFunc
	Peer   Peer
	Decode DecodeFunc

	StoringFast func() // reports that a point is being stored with light compression; it must not block

	SmallPoints   int   // small points that are ingested at the same time
	LargePoints   int   // large points that are ingested at the same time
	PoolSize      int   // goroutines that work on one large point
	BuilderBytes  int64 // changed blocks of one point that are held in memory
	FastWireBytes int64 // overrides fastWireBytes in tests
}

// Hooks connect the Workers to the rest of the replica. They are called with the work lock of the
// group held.
type Hooks struct {
	Forget   func(*group.Group) error // removes points that are no longer retained
	Ingested func(ident.GroupID)      // announces a new point; it must not block
	Compact  func()                   // announces packs that may need recompression; it must not block
}

// DecodeFunc turns wire packs into chunks; it is codec.Decode.
type DecodeFunc func(ctx context.Context, read func(i int) ([]byte, error), to codec.Target) error

// FetchFunc fetches a wire pack of the group from another node. It returns packs.ErrNotFound if no
// node has an intact copy.
type FetchFunc func(ctx context.Context, group ident.GroupID, id pack.ID) ([]byte, error)

// Peer reads points from the other replicas of the point's group. Its methods return
// store.ErrNoReplica if all replicas have answered that they do not store the point. It must be
// safe for concurrent use.
type Peer interface {
	// ReadPoint returns n bytes of the volume at off; the caller owns them. It returns
	// store.ErrNoGoodCopy if all replicas have answered, and those with the point have lost a part
	// of the range.
	ReadPoint(ctx context.Context, p ident.Point, v ident.VolumeID, off int64, n int) ([]byte, error)
	// Leaves returns the leaves that count blocks, starting at first, have in the given scheme.
	Leaves(
		ctx context.Context, p ident.Point, v ident.VolumeID, scheme leaf.Scheme, first uint64, count int,
	) ([]leaf.Leaf, error)
	// Extents describes [off, off+n) in address order.
	Extents(ctx context.Context, p ident.Point, v ident.VolumeID, off, n int64) ([]target.Extent, error)
}

// ChangeLister is a Peer that can list the differences between two points, as
// point.Reader.ExplainSince does.
type ChangeLister interface {
	Changes(ctx context.Context, p, since ident.Point, v ident.VolumeID, off, n int64) (store.Explanation, error)
}

// MismatchError reports that an ingested volume does not match the state hash that the gateway
// committed. No part of the point is served. The error matches store.ErrMismatch.
type MismatchError struct {
	Point     ident.Point
	Volume    ident.VolumeID
	Got, Want leaf.State
	Ranges    []target.Extent // the ranges in which the difference must lie
}

func (e *MismatchError) Error() string {
	return fmt.Sprintf("%v: point %v, volume %s: state is %v, commit says %v (%d ranges suspected)",
		store.ErrMismatch, e.Point, e.Volume, e.Got, e.Want, len(e.Ranges))
}

func (e *MismatchError) Unwrap() error { return store.ErrMismatch }
