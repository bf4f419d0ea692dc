package group

import (
	"errors"
	"slices"

	"github.com/weirstor/weir/raftstore/replica/internal/store"
)

// StuckError means that damage keeps the node from ingesting the next point, and that neither a peer nor a queued resync
// commit has got it further.
type StuckError struct {
	Tried uint64 // number of the newest entry that was queued at the time of the attempt
	Err   error
}

func (e *StuckError) Error() string { return e.Err.Error() }
func (e *StuckError) Unwrap() error { return e.Err }

// Stuck describes a group that needs a resync commit from its gateway, unless another replica can continue.
type Stuck struct {
	Base  *store.Point // the newest point, on which a resync commit must build; nil if there is none
	Known uint64       // number of the newest queued point
	Err   error
}

// stuckLocked returns nil unless the last attempt ended with a StuckError and no resync commit has arrived since. The queue
// must not be empty.
func (g *Group) stuckLocked() *Stuck {
	var stuck *StuckError
	if !errors.As(g.err, &stuck) || stuck.Tried < g.resync {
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
