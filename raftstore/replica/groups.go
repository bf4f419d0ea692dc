package replica

import (
	"errors"
	"fmt"
	"math"
	"sync"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/raftstore/index"
)

// groups is the table of the groups that a node has heard of. The Set owns it. It guards the table alone, reads the index, and hands a
// group with work to the scheduler.
type groups struct {
	s     *stores
	sched *scheduler

	mu     sync.Mutex
	byID   map[ident.GroupID]*group
	closed bool
}

// newGroups returns an empty table.
func newGroups(s *stores, sched *scheduler) *groups {
	return &groups{s: s, sched: sched, byID: map[ident.GroupID]*group{}}
}

// Get returns the state of a group, which it loads when it is asked for the first time.
func (t *groups) Get(id ident.GroupID) (*group, error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.closed {
		return nil, ErrClosed
	}
	if g := t.byID[id]; g != nil {
		return g, nil
	}
	g := newGroup(id, t.sched, t.s.Opt.Logger)
	p, err := t.s.Index.Points.Before(id, math.MaxUint64) // a later one was being forgotten, when the node stored the group no more
	if err == nil {
		g.newest, err = newStored(p)
	}
	if err != nil && !errors.Is(err, index.ErrNoPoint) {
		return nil, fmt.Errorf("group %s: %w", id, err)
	}
	t.byID[id] = g
	return g, nil
}

func (t *groups) All() []*group {
	t.mu.Lock()
	defer t.mu.Unlock()
	out := make([]*group, 0, len(t.byID))
	for _, g := range t.byID {
		out = append(out, g)
	}
	return out
}

// NewestOf is the newest point of each of the groups that this node stores.
func (t *groups) NewestOf(groups []ident.GroupID) []*stored {
	var out []*stored
	for _, id := range groups {
		t.mu.Lock()
		g := t.byID[id]
		t.mu.Unlock()
		if g == nil {
			continue
		}
		if newest := g.NewestIfStored(); newest != nil {
			out = append(out, newest)
		}
	}
	return out
}

// IngestedUpTo returns a group if the node has taken it in up to a point.
func (t *groups) IngestedUpTo(id ident.GroupID, number uint64) (*group, bool) {
	t.mu.Lock()
	g := t.byID[id]
	t.mu.Unlock()
	if g == nil {
		return nil, false
	}
	newest := g.NewestIfStored()
	return g, newest != nil && newest.Number >= number
}

// Close refuses all groups from now on, and reports whether it is the first to do so.
func (t *groups) Close() bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	was := t.closed
	t.closed = true
	return !was
}
