package group

import (
	"errors"
	"slices"
	"time"

	"github.com/weirstor/weir/raftstore/replica/internal/store"
	"github.com/weirstor/weir/target/errkind"
)

// StuckError means that damage keeps the node from ingesting the next point, and that neither a
// peer nor a queued resync commit has got it further.
type StuckError struct {
	Tried uint64 // number of the newest entry that was queued at the time of the attempt
	Err   error
}

func (e *StuckError) Error() string { return e.Err.Error() }
func (e *StuckError) Unwrap() error { return e.Err }

// Stuck describes a group whose next point this node cannot ingest.
type Stuck struct {
	Base  *store.Point // the newest point, on which a resync commit must build; nil if there is none
	Known uint64       // number of the newest queued point
	Err   error
}

// stuckLocked returns nil unless the last attempt ended with a StuckError and no resync commit has
// arrived since. The queue must not be empty.
func (g *Group) stuckLocked() *Stuck {
	var stuck *StuckError
	if !errors.As(g.err, &stuck) || stuck.Tried < g.resync {
		return nil
	}
	return &Stuck{Base: g.newest, Known: g.queue[len(g.queue)-1].Number, Err: g.err}
}

// A group is stalled when its next point has been failing for this long. A failover then gives up
// the queued points, so a short fault must not count.
const (
	stalledAfter     = 20 * time.Second
	stalledFullAfter = 3 * time.Second // on a full disk
)

// stalledLocked returns nil unless the next point keeps failing for a reason that a resync commit
// would not remove. The queue must not be empty.
func (g *Group) stalledLocked() *Stuck {
	if g.err == nil || errors.As(g.err, new(*StuckError)) {
		return nil
	}
	patience := stalledAfter
	if errors.Is(g.err, errkind.Full) {
		patience = stalledFullAfter
	}
	if time.Since(g.failedAt) < patience {
		return nil
	}
	return &Stuck{Base: g.newest, Known: g.queue[len(g.queue)-1].Number, Err: g.err}
}

// Queued returns all queued entries, including those of expired points.
func (g *Group) Queued() []Entry {
	g.mu.Lock()
	defer g.mu.Unlock()
	return slices.Clone(g.queue)
}
