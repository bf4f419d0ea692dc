package ingest

import (
	"context"
	"errors"
	"sync"

	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/raftstore/index"
	"github.com/weirstor/weir/raftstore/replica/internal/cloud"
	"github.com/weirstor/weir/raftstore/replica/internal/group"
	"github.com/weirstor/weir/raftstore/replica/internal/store"
)

// catchUp copies a point from a peer when the next point cannot be decoded for the given reason. It
// chooses the oldest queued point that is retained and that a peer stores. Earlier points are given
// up only after the copy has succeeded, so that a node without peers can still be repaired.
func (in *ingester) catchUp(ctx context.Context, g *group.Group, t *turn, newest *store.Point, reason error) (*store.Point, error) {
	wanted := g.Pending()
	i, err := in.firstStored(ctx, wanted)
	if err == nil && i > 0 { // a peer may have ingested all of them between two requests
		i, err = in.firstStored(ctx, wanted[:i+1])
	}
	if err != nil {
		return nil, err
	}

	e, err := wanted[i].WithCommit()
	if err != nil {
		return nil, err
	}

	g.MarkCopying(e.Number)
	in.s.Opt.Logger.Info("replica: copying a point from a peer", "point", e.Commit.Point(), "because", reason)
	p, err := in.copyPoint(ctx, g, t, e, newest, errors.Is(reason, ErrUndecodable))
	if err == nil && i > 0 {
		in.s.Opt.Logger.Error("replica: some retained points are not stored by any replica", "group", g.ID(), "points", i, "from", wanted[0].Number)
	}
	return p, err
}

// firstStored returns the index of the first entry whose point a peer stores.
func (in *ingester) firstStored(ctx context.Context, entries []group.Entry) (int, error) {
	var oldest error
	for i, e := range entries {
		e, err := e.WithCommit()
		if err == nil && len(e.Commit.Volumes) > 0 {
			v := &e.Commit.Volumes[0]
			_, err = in.opt.Peer.Extents(ctx, e.Commit.Point(), v.Volume, 0, min(v.Size, 1))
		}
		if !errors.Is(err, store.ErrNoReplica) {
			return i, err
		}
		if oldest == nil {
			oldest = err
		}
	}

	return 0, errors.Join(errors.New("none of the pending points can be copied"), oldest)
}

// locators holds the open locator of each group that is being copied from a peer. The mutex guards
// only the map. A locator is used with its group's work lock held, or after the workers have
// stopped.
type locators struct {
	mu      sync.Mutex
	byGroup map[*group.Group]*cloud.Locator
}

func (b *locators) get(g *group.Group) *cloud.Locator {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.byGroup[g]
}

// put sets the group's locator, or removes it if l is nil.
func (b *locators) put(g *group.Group, l *cloud.Locator) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if l == nil {
		delete(b.byGroup, g)
	} else {
		b.byGroup[g] = l
	}
}

// close closes the group's locator, if it has one.
func (b *locators) close(g *group.Group) {
	if l := b.get(g); l != nil {
		l.Close()
		b.put(g, nil)
	}
}

// closeIfLost closes the group's locator if it ran out of disk space.
func (b *locators) closeIfLost(g *group.Group) {
	if l := b.get(g); l != nil && l.Lost() {
		b.close(g)
	}
}

// locatorOf returns the group's locator, and opens one if this node has no point of the group yet.
// It returns nil if there is none, in which case all content is fetched from the peer. The caller
// holds the group's work lock.
func (in *ingester) locatorOf(ctx context.Context, g *group.Group, newest *store.Point) (*cloud.Locator, error) {
	if book := in.locators.get(g); book != nil || in.bucket == nil || newest != nil {
		return book, nil
	}
	book, err := in.bucket.OpenLocator(ctx, g.ID())
	if book != nil {
		in.locators.put(g, book)
	}
	return book, err
}

// referenceBucket references the differing blocks of a run that are in the bucket, so that they
// need not be fetched from the peer. It returns which blocks it found.
func (pb *pointBuilder) referenceBucket(v *newVolume, first uint64, theirs, mine []leaf.Leaf) ([]bool, error) {
	found := make([]bool, len(theirs))
	if pb.locator == nil {
		return found, nil
	}

	for i := 0; i < len(theirs); {
		slot := (first + uint64(i)) / index.SlotBlocks
		n := min(len(theirs)-i, int((slot+1)*index.SlotBlocks-first-uint64(i)))
		var want [index.SlotBlocks]leaf.Leaf
		any := false
		for k := i; k < i+n; k++ {
			if theirs[k] != mine[k] {
				want[(first+uint64(k))%index.SlotBlocks], any = theirs[k], any || theirs[k] != 0
			}
		}

		if any {
			have, err := pb.locator.Find(v.id, slot, pb.e.Number, &want)
			if err != nil {
				return nil, err
			}
			for k := i; k < i+n; k++ {
				if at := have[(first+uint64(k))%index.SlotBlocks]; !at.IsZero() {
					found[k] = true
					pb.put(v, first+uint64(k), at)
				}
			}
		}

		i += n
	}

	return found, pb.flushIfFull()
}

// put sets block i to a location in the bucket, or in a missing pack.
func (pb *pointBuilder) put(v *newVolume, i uint64, at index.Block) {
	if b := v.blocks[i]; b != nil {
		pb.release(b)
	}
	v.blocks[i] = &newBlock{class: at.Class, remote: &at}
	pb.bytes += blockCost
}
