package group

import (
	"maps"
	"math"
	"slices"
	"time"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/raftstore/replica/internal/store"
)

// expiredLocked reports whether the last Reconcile knew of the point and did not retain it.
func (g *Group) expiredLocked(number uint64) bool {
	return g.retained != nil && !g.retained[number] && number <= g.knownUpTo
}

// Needed reports whether an expired point must not be forgotten yet, because it is pinned or is not
// older than the newest point.
func (g *Group) Needed(number uint64) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	if !g.left && (g.newest == nil || number >= g.newest.Number) {
		return true
	}
	for _, pins := range g.pins {
		if slices.Contains(pins, number) {
			return true
		}
	}
	return false
}

// Retains reports whether the cluster is known to keep a point.
func (g *Group) Retains(number uint64) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.retained[number]
}

// Recheck has a point that was inserted into the index forgotten unless it is retained, and has the
// gaps found again.
func (g *Group) Recheck(number uint64) {
	g.mu.Lock()
	if g.retained != nil && !g.retained[number] {
		g.expired = append(g.expired, number)
	}
	g.recheck = true
	g.mu.Unlock()
	g.Schedule()
}

// Reconcile replaces the set of retained points with kept, which is in ascending order, and queues
// those that are not ingested yet. An empty list means that the node no longer stores the group.
func (g *Group) Reconcile(kept []Entry) {
	numbers := make(map[uint64]bool, len(kept))
	for _, e := range kept {
		numbers[e.Number] = true
	}

	g.mu.Lock()
	g.retained, g.recheck, g.knownUpTo, g.expired = numbers, true, math.MaxUint64, nil
	if len(kept) > 0 {
		g.knownUpTo = kept[len(kept)-1].Number
		g.commits = kept[0].From
	}

	if g.left = len(kept) == 0; g.left {
		g.queue, g.err = nil, nil
		g.notifyLocked()
	}
	g.mu.Unlock()

	for _, e := range kept {
		g.Enqueue(e)
	}

	g.Schedule()
}

// Forget removes points from the set of retained points.
func (g *Group) Forget(numbers []uint64) {
	g.mu.Lock()
	g.expired = append(g.expired, numbers...)
	for _, n := range numbers {
		delete(g.retained, n)
	}
	g.mu.Unlock()
	g.Schedule()
}

// TakeExpired hands over the points that wait to be forgotten. recheck asks the caller to search
// the index for more, and left reports that the node no longer stores the group.
func (g *Group) TakeExpired() (numbers []uint64, recheck, left bool) {
	g.mu.Lock()
	defer g.mu.Unlock()
	numbers, recheck = g.expired, g.recheck && g.retained != nil
	g.expired, g.recheck = nil, g.recheck && !recheck
	return numbers, recheck, g.left
}

// ReturnExpired puts points that could not be forgotten yet back at the front of the list.
func (g *Group) ReturnExpired(numbers []uint64) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.expired = slices.Concat(numbers, g.expired)
}

// ShouldForget reports whether a point in the index is to be forgotten. forgetting means that its
// removal has already begun. Such a point above the newest one is excluded, because the index
// removes it before the next point is written.
func (g *Group) ShouldForget(number uint64, forgetting bool) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.expiredLocked(number) || forgetting && g.newest != nil && number <= g.newest.Number
}

// BeginForget must be called before a point is removed from the index. It stops serving the point
// as the newest one, and reports whether the group has no later point.
func (g *Group) BeginForget(number uint64) (last bool) {
	g.mu.Lock()
	defer g.mu.Unlock()
	last = g.newest == nil || g.newest.Number <= number
	if g.newest != nil && g.newest.Number == number {
		g.newest = nil
	}
	return last
}

// CountForget must be called after a point is hidden in the index and before its entries are
// removed.
func (g *Group) CountForget() { g.forgets.Add(1) }

// ForgetCount returns the number of points hidden so far. A reader that sees it change must check
// that its point still exists.
func (g *Group) ForgetCount() uint64 { return g.forgets.Load() }

// Pin replaces the points that the owner id, such as a standby disk, protects from being forgotten.
func (g *Group) Pin(id ident.UUID, needs []uint64) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.pins[id] = needs
}

// Unpin removes the pins of the owner id.
func (g *Group) Unpin(id ident.UUID) {
	g.mu.Lock()
	defer g.mu.Unlock()
	delete(g.pins, id)
}

// PinNewestIf pins the newest point and the points in needs for owner, and returns the newest. It
// returns nil and changes no pin if there is no point or suits rejects it.
func (g *Group) PinNewestIf(owner ident.UUID, needs []uint64, suits func(*store.Point) bool) *store.Point {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.newest == nil || !suits(g.newest) {
		return nil
	}
	g.pins[owner] = append(needs, g.newest.Number)
	return g.newest
}

// PinNewestIfChanged pins the newest point for owner and returns its number. It does nothing if
// there is no point, if the node no longer stores the group, or if the newest point is still the
// one numbered known and force is false.
func (g *Group) PinNewestIfChanged(owner ident.UUID, known uint64, force bool) (number uint64, ok bool) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.newest == nil || g.left || !force && g.newest.Number == known {
		return 0, false
	}
	g.pins[owner] = []uint64{g.newest.Number}
	return g.newest.Number, true
}

// MissingPoints describes the points of a group that a node is missing, apart from those that it is
// ingesting normally.
type MissingPoints struct {
	Behind int   // retained points that wait while the node copies from a peer or keeps failing
	Err    error // why the node keeps failing
	Gaps   []Gap // in ascending order

	// Needs lists the points that peers should keep. One is the point being copied, because the
	// copy may take longer than retention allows. The other is this node's newest point, from which
	// the peers list the changes. If the next point fails, it may also be the newest one that any
	// node can read.
	Needs []uint64

	Waiting time.Duration // how long the next point has been queued
	Stuck   *Stuck        // nil unless damage keeps the node from ingesting any queued point
	Stalled *Stuck        // nil unless something else does, such as a full disk

	Poisoned []store.EndRange // the points with blocks that the gateway lost before it sent them
}

// Gap is a range of point numbers in which a node has none of the retained points, although it has
// a later point. A gap lasts until the node has filled it from its journal or from a peer, or until
// its points expire.
type Gap struct{ First, Last uint64 }

// FindGaps recomputes the gaps from have, the ascending numbers of the points in the index. The
// caller holds the work lock.
func (g *Group) FindGaps(have []uint64) {
	g.mu.Lock()
	defer g.mu.Unlock()

	g.gaps = nil

	before := -1 // index in have of the point that follows the last gap
	for _, n := range slices.Sorted(maps.Keys(g.retained)) {
		switch i, found := slices.BinarySearch(have, n); {
		case found || g.newest == nil || n >= g.newest.Number:
		case i == before:
			g.gaps[len(g.gaps)-1].Last = n
		default:
			g.gaps, before = append(g.gaps, Gap{n, n}), i
		}
	}

	if len(g.gaps) == 0 && len(g.queue) == 0 && !g.recheck {
		g.commits = nil
	}
}

// InGaps returns the retained points that lie in gaps, oldest first, without their commits.
func (g *Group) InGaps() (missing []Entry) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if len(g.gaps) == 0 || g.commits == nil {
		return nil
	}
	for _, n := range slices.Sorted(maps.Keys(g.retained)) {
		if slices.ContainsFunc(g.gaps, func(gap Gap) bool { return gap.First <= n && n <= gap.Last }) {
			missing = append(missing, Entry{Number: n, From: g.commits})
		}
	}
	return missing
}

// MissingPoints returns what the node is missing of the group.
func (g *Group) MissingPoints() MissingPoints {
	g.mu.Lock()
	defer g.mu.Unlock()

	l := MissingPoints{Gaps: slices.Clone(g.gaps)}
	if len(g.queue) == 0 {
		return l
	}
	if g.retryDelay >= retryMax { // the node has been failing for about a minute
		l.Err = g.err
	}

	l.Waiting, l.Stuck = time.Since(g.queue[0].queued), g.stuckLocked()
	l.Stalled = g.stalledLocked()
	if g.copying > 0 {
		l.Needs = []uint64{g.copying}
	}
	if g.newest != nil && (g.copying > 0 || g.err != nil) {
		l.Needs = append(l.Needs, g.newest.Number)
	}
	if g.copying > 0 || l.Err != nil {
		l.Behind = len(g.pendingLocked())
	}
	return l
}
