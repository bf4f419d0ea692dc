package ingest

import (
	"context"
	"sort"

	"github.com/weirstor/weir/classify"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/raftstore/replica/internal/store"
)

// ClassLister is a Peer that can list the classes of a point's blocks, as point.Reader.Content
// does.
type ClassLister interface {
	Content(ctx context.Context, p ident.Point, v ident.VolumeID, off, n int64) (store.Explanation, error)
}

// classList holds the classes of a range at the peer, in address order.
type classList []store.Change

// peerClasses returns the classes of count blocks that start at first. Classes only order the work
// on standby disks, so the copy continues without those that no peer lists.
func (c *comparison) peerClasses(ctx context.Context, first uint64, count int) classList {
	peer, ok := c.peer.(ClassLister)
	if !ok {
		return nil
	}
	off := int64(first) * leaf.BlockSize
	x, err := peer.Content(ctx, c.point, c.v.id, off, min(int64(count)*leaf.BlockSize, c.v.size-off))
	if err != nil {
		c.log.Debug("replica: no peer lists the classes of a range; it is stored as LargeData", "point", c.point, "err", err)
		return nil
	}
	return x.Changes
}

// at returns the class of the block at off, or LargeData if it is not known.
func (l classList) at(off int64) classify.Class {
	i := sort.Search(len(l), func(i int) bool { return l[i].Off+l[i].Len > off })
	if i == len(l) || l[i].Off > off {
		return classify.LargeData
	}
	return min(l[i].Class, classify.LargeData)
}

// run returns the class of the block at off, and the length of the run of that class within the
// next n bytes.
func (l classList) run(off, n int64) (classify.Class, int64) {
	class, length := l.at(off), int64(leaf.BlockSize)
	for length < n && l.at(off+length) == class {
		length += leaf.BlockSize
	}
	return class, min(length, n)
}
