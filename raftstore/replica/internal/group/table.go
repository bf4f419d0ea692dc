package group

import (
	"errors"
	"fmt"
	"math"
	"sync"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/raftstore/index"
	"github.com/weirstor/weir/raftstore/replica/internal/store"
)

// Table holds the groups that this node knows. Its mutex guards only the table, not the groups. It
// is safe for concurrent use.
type Table struct {
	s     *store.Store
	sched *Scheduler

	mu     sync.Mutex
	byID   map[ident.GroupID]*Group
	closed bool
}

// NewTable returns an empty table.
func NewTable(s *store.Store, sched *Scheduler) *Table {
	return &Table{s: s, sched: sched, byID: map[ident.GroupID]*Group{}}
}

// Get returns a group, loading its newest point from the index on first use. It returns
// store.ErrClosed after Close.
func (t *Table) Get(id ident.GroupID) (*Group, error) {
	t.mu.Lock()
	defer t.mu.Unlock()

	if t.closed {
		return nil, store.ErrClosed
	}
	if g := t.byID[id]; g != nil {
		return g, nil
	}

	g := newGroup(id, t.sched, t.s.Opt.Logger)
	p, err := t.s.Index.Points.Before(id, math.MaxUint64) // skips later points that were being forgotten when the node left the group
	if err == nil {
		g.newest, err = store.NewPoint(p)
	}
	if err != nil && !errors.Is(err, index.ErrNoPoint) {
		return nil, fmt.Errorf("group %s: %w", id, err)
	}

	t.byID[id] = g
	return g, nil
}

// All returns the known groups in no particular order.
func (t *Table) All() []*Group {
	t.mu.Lock()
	defer t.mu.Unlock()
	out := make([]*Group, 0, len(t.byID))
	for _, g := range t.byID {
		out = append(out, g)
	}
	return out
}

// NewestOf returns the newest point of each of the given groups that this node stores.
func (t *Table) NewestOf(groups []ident.GroupID) []*store.Point {
	var out []*store.Point
	for _, id := range groups {
		t.mu.Lock()
		g := t.byID[id]
		t.mu.Unlock()
		if g == nil {
			continue
		}
		if newest := g.newestIfStored(); newest != nil {
			out = append(out, newest)
		}
	}

	return out
}

// IngestedUpTo returns the group, and whether the node stores it and has ingested the point with
// the given number or a later one.
func (t *Table) IngestedUpTo(id ident.GroupID, number uint64) (*Group, bool) {
	t.mu.Lock()
	g := t.byID[id]
	t.mu.Unlock()
	if g == nil {
		return nil, false
	}
	newest := g.newestIfStored()
	return g, newest != nil && newest.Number >= number
}

// Close makes Get fail from now on. It reports whether this was the first call.
func (t *Table) Close() bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	was := t.closed
	t.closed = true
	return !was
}
