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

// Table is the table of the groups that a node has heard of. The Set owns it. It guards the table alone, reads the index, and hands a
// group with work to the scheduler.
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

// Get returns the state of a group, which it loads when it is asked for the first time.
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
	p, err := t.s.Index.Points.Before(id, math.MaxUint64) // a later one was being forgotten, when the node stored the group no more
	if err == nil {
		g.newest, err = store.NewPoint(p)
	}
	if err != nil && !errors.Is(err, index.ErrNoPoint) {
		return nil, fmt.Errorf("group %s: %w", id, err)
	}
	t.byID[id] = g
	return g, nil
}

func (t *Table) All() []*Group {
	t.mu.Lock()
	defer t.mu.Unlock()
	out := make([]*Group, 0, len(t.byID))
	for _, g := range t.byID {
		out = append(out, g)
	}
	return out
}

// NewestOf is the newest point of each of the groups that this node stores.
func (t *Table) NewestOf(groups []ident.GroupID) []*store.Point {
	var out []*store.Point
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
func (t *Table) IngestedUpTo(id ident.GroupID, number uint64) (*Group, bool) {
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
func (t *Table) Close() bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	was := t.closed
	t.closed = true
	return !was
}
