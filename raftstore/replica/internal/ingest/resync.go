package ingest

import (
	"context"
	"errors"

	"github.com/weirstor/weir/raftstore/replica/internal/group"
	"github.com/weirstor/weir/raftstore/replica/internal/store"
)

// resync skips to the oldest queued resync commit that applies to the newest point. It is the last
// resort after the next point has failed for the given reason, because the skipped points are lost
// on this node. If there is no such commit, it returns a *group.StuckError.
func (in *ingester) resync(ctx context.Context, g *group.Group, t *turn, newest *store.Point, reason error) (*store.Point, error) {
	queue := g.Queued()
	if len(queue) == 0 { // the node has left the group
		return nil, reason
	}

	for _, e := range queue[1:] {
		e, err := e.WithCommit()
		if err != nil {
			return nil, err
		}
		if !e.Commit.IsResync() {
			continue
		}

		p, err := in.decode(ctx, g, t, e, newest)
		if err == nil {
			in.s.Opt.Logger.Warn("replica: continuing from a resync commit; the points before it could not be ingested",
				"group", g.ID(), "from", queue[0].Number, "resync", e.Number, "reason", reason)
			return p, nil
		}

		if ctx.Err() != nil || !Repairable(err) { // another resync commit would not help, for example on a full disk
			return nil, err
		}

		reason = errors.Join(reason, err)
	}

	return nil, &group.StuckError{Tried: queue[len(queue)-1].Number, Err: reason}
}
