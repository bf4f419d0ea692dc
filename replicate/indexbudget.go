package replicate

import (
	"slices"
	"sync"
	"time"

	"github.com/weirstor/weir/replicate/fair"
)

const (
	indexIdle = time.Minute // time without an epoch after which a group's index is evicted first

	// An index of up to smallIndex bytes covers a few GiB of volumes and is quick to rebuild. The
	// small indexes of idle groups may use idleIndexes bytes in total.
	smallIndex  = 34 << 20
	idleIndexes = 192 << 20
)

// indexBudget divides memory among the groups' indexes of earlier content. Rebuilding an index
// means reading all of the group's volumes, so a large index is evicted only when memory runs out.
// The group that has been idle longest loses its index first. If no group is idle, the index that
// is largest relative to its weight restarts at half its size. indexBudget is safe for concurrent
// use.
type indexBudget struct {
	bytes int64
	now   func() time.Time

	mu     sync.Mutex // guards claims and the fields of each claim
	claims map[*indexClaim]struct{}
}

// indexClaim is one group's part of the budget.
type indexClaim struct {
	budget *indexBudget
	drop   chan struct{} // signalled when evicted is set

	weight  int64
	bytes   int64
	limit   int64
	active  time.Time
	evicted bool // the index must be dropped; its memory already counts as free
}

func newIndexBudget(bytes int64, now func() time.Time) *indexBudget {
	return &indexBudget{bytes: bytes, now: now, claims: make(map[*indexClaim]struct{})}
}

func (b *indexBudget) claim() *indexClaim {
	// Leave some headroom: an index uses a little more memory than its table, whose size is a power
	// of two.
	return &indexClaim{budget: b, drop: make(chan struct{}, 1), weight: fair.DefaultWeight, limit: b.bytes / 8 * 7}
}

func (c *indexClaim) setWeight(weight int) {
	c.budget.mu.Lock()
	defer c.budget.mu.Unlock()
	c.weight = int64(weight)
}

// touch marks the group as active.
func (c *indexClaim) touch() {
	c.budget.mu.Lock()
	defer c.budget.mu.Unlock()
	c.active = c.budget.now()
}

// report records the current size of the index. It returns the size limit, and whether the index
// must be dropped first.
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

	if !c.evicted && free > b.bytes/2+c.limit { // enough is free that the index will not have to shrink again at once
		c.limit = min(2*c.limit, b.bytes/8*7)
	}

	for free < 0 {
		free += b.evictLocked()
	}

	drop, c.evicted = c.evicted, false
	return c.limit, drop
}

// evictLocked evicts one index and returns the number of bytes freed.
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

// dropIdle evicts small indexes of idle groups, longest idle first, until the rest fit in
// idleIndexes.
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
