package replicate

import (
	"slices"
	"sync"
	"time"
)

const (
	indexIdle = time.Minute // without an epoch, after which a group's index is the first to go

	// An index of up to smallIndex bytes is that of volumes of some GiB, and soon learned again. Those of idle groups keep idleIndexes together.
	smallIndex  = 34 << 20
	idleIndexes = 192 << 20
)

// indexBudget divides memory among the indexes of earlier content. An index takes a read of all volumes to learn, so no large one is touched while
// there is room. When there is not, that of the group goes which was idle longest; if none is idle, the largest by weight begins anew at half
// its size. Safe for concurrent use.
type indexBudget struct {
	bytes int64
	now   func() time.Time

	mu     sync.Mutex // guards claims, and what they have
	claims map[*indexClaim]struct{}
}

// indexClaim is one group's part of the budget.
type indexClaim struct {
	budget *indexBudget
	drop   chan struct{} // has something when evicted was set

	weight  int64
	bytes   int64
	limit   int64
	active  time.Time
	evicted bool // the index has to go, and counts as gone
}

func newIndexBudget(bytes int64, now func() time.Time) *indexBudget {
	return &indexBudget{bytes: bytes, now: now, claims: make(map[*indexClaim]struct{})}
}

func (b *indexBudget) claim() *indexClaim {
	// Beside its table, which is a power of two, an index has a little more.
	return &indexClaim{budget: b, drop: make(chan struct{}, 1), weight: weightDefault, limit: b.bytes / 8 * 7}
}

func (c *indexClaim) setWeight(weight int) {
	c.budget.mu.Lock()
	defer c.budget.mu.Unlock()
	c.weight = int64(weight)
}

// touch notes that the group has an epoch.
func (c *indexClaim) touch() {
	c.budget.mu.Lock()
	defer c.budget.mu.Unlock()
	c.active = c.budget.now()
}

// report tells what the index takes now. It returns how far it may grow, and whether it has to be dropped first.
func (c *indexClaim) report(bytes int64) (limit int64, drop bool) {
	b := c.budget
	b.mu.Lock()
	defer b.mu.Unlock()
	if c.bytes = bytes; bytes == 0 || c.evicted {
		delete(b.claims, c)
	} else {
		b.claims[c] = struct{}{}
	}
	free := b.bytes
	for o := range b.claims {
		free -= o.bytes
	}
	if !c.evicted && free > b.bytes/2+c.limit { // so much that it will not have to shrink again at once
		c.limit = min(2*c.limit, b.bytes/8*7)
	}
	for free < 0 {
		free += b.evictLocked()
	}
	drop, c.evicted = c.evicted, false
	return c.limit, drop
}

// evictLocked makes one index go, and returns what that frees.
func (b *indexBudget) evictLocked() int64 {
	var oldest, largest *indexClaim
	for c := range b.claims {
		if oldest == nil || c.active.Before(oldest.active) {
			oldest = c
		}
		if largest == nil || c.bytes*largest.weight > largest.bytes*c.weight {
			largest = c
		}
	}
	c := oldest
	if b.now().Sub(c.active) < indexIdle {
		c = largest
		c.limit = max(1, min(c.limit, c.bytes)/2)
	}
	return c.evictLocked()
}

// dropIdle makes the small indexes of idle groups go that are too many, the oldest first.
func (b *indexBudget) dropIdle() {
	b.mu.Lock()
	defer b.mu.Unlock()
	var idle []*indexClaim
	over, now := int64(-idleIndexes), b.now()
	for c := range b.claims {
		if c.bytes <= smallIndex && now.Sub(c.active) >= indexIdle {
			idle, over = append(idle, c), over+c.bytes
		}
	}
	if over > 0 {
		slices.SortFunc(idle, func(x, y *indexClaim) int { return x.active.Compare(y.active) })
	}
	for ; over > 0; idle = idle[1:] {
		over -= idle[0].evictLocked()
	}
}

func (c *indexClaim) evictLocked() (freed int64) {
	c.evicted = true
	delete(c.budget.claims, c)
	select {
	case c.drop <- struct{}{}:
	default:
	}
	return c.bytes
}
