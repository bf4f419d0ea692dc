package ingest

import (
	"context"
	"errors"

	"github.com/weirstor/weir/raftstore/replica/internal/group"
	"github.com/weirstor/weir/raftstore/replica/internal/store"
)

// catchUp copies a point from a peer when the next point cannot be decoded for the given reason. It chooses the oldest queued
// point that is retained and that a peer stores. Earlier points are given up only after the copy has succeeded, so that a node
// without peers can still be repaired.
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
		in.s.Opt.Logger.Error("replica: kept points are stored by no replica", "group", g.ID(), "points", i, "from", wanted[0].Number)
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
		if !errors.Is(err, store.ErrNowhere) {
			return i, err
		}
		if oldest == nil {
			oldest = err
		}
	}
	return 0, errors.Join(errors.New("no point that waits can be copied"), oldest)
}
