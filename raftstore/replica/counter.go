package replica

import (
	"errors"
	"sync"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/raftstore/index"
	"github.com/weirstor/weir/raftstore/packs/storepack"
	"github.com/weirstor/weir/raftstore/replica/internal/cloud"
	"github.com/weirstor/weir/raftstore/replica/internal/group"
	"github.com/weirstor/weir/raftstore/replica/internal/store"
)

// StoredBytes returns the compressed size of a group's points on this node. The size includes
// objects in the bucket, which the other replicas count as well. The first call for a group after
// Open starts a count in the background, and ok is false until it ends. StoredBytes never blocks.
//
// Only live blocks count, not those that wait for compaction. A shared block counts for each of its
// addresses. See index.Size for the accuracy.
func (s *Set) StoredBytes(id ident.GroupID) (bytes int64, ok bool) {
	if h, ok := s.store.Index.Sizes.Of(id); ok {
		return h.Bytes, true
	}
	s.counter.ask(id)
	return 0, false
}

// counter measures the stored size of groups in the background, one group at a time. It only reads
// the store.
type counter struct {
	s      *store.Store
	groups *group.Table
	bucket *cloud.Objects // nil if there is no bucket
	wake   chan struct{}  // has a buffer of one

	mu    sync.Mutex
	asked map[ident.GroupID]bool
}

func newCounter(s *store.Store, groups *group.Table, inBucket *cloud.Objects) *counter {
	return &counter{
		s:      s,
		groups: groups,
		bucket: inBucket,
		wake:   make(chan struct{}, 1),
		asked:  map[ident.GroupID]bool{},
	}
}

func (c *counter) ask(id ident.GroupID) {
	c.mu.Lock()
	c.asked[id] = true
	c.mu.Unlock()
	select {
	case c.wake <- struct{}{}:
	default:
	}
}

// take returns and clears the set of groups that wait to be counted.
func (c *counter) take() map[ident.GroupID]bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	asked := c.asked
	c.asked = map[ident.GroupID]bool{}
	return asked
}

// run counts groups until the Set is closed.
func (c *counter) run() {
	c.s.LowerPriority()

	for {
		select {
		case <-c.s.Ctx.Done():
			return
		case <-c.wake:
		}

		for id := range c.take() {
			if _, known := c.s.Index.Sizes.Of(id); known || c.s.Ctx.Err() != nil {
				continue
			}
			if err := c.count(id); err != nil && c.s.Ctx.Err() == nil && !errors.Is(err, ErrClosed) {
				c.s.Opt.Logger.Error("replica: cannot compute the space that a group uses", "group", id, "err", err)
			}
		}
	}
}

func (c *counter) count(id ident.GroupID) error {
	g, err := c.groups.Get(id)
	if err != nil {
		return err
	}
	var count *index.Count
	g.Exclusive(func() { count, err = c.s.Index.BeginCount(id) })
	if err != nil {
		return err
	}
	return count.Run(c.s.Ctx, c.blockBytes())
}

// blockBytes returns a function that gives the mean size of a block in a pack. The function reads
// the block count before the size, so a concurrent append can only make the result too large. The
// result is at most a whole block.
func (c *counter) blockBytes() func(pack uint32) float64 {
	known := map[uint32]float64{}
	return func(pack uint32) float64 {
		each, ok := known[pack]
		if ok {
			return each
		}

		total := c.s.Index.Packs.Usage(pack).Total
		size := c.s.PackStore.Size(pack)
		if storepack.IsShared(pack) && c.bucket != nil {
			if o, err := c.bucket.Find(pack); err == nil {
				size = int64(o.Size)
			}
		}

		if state, err := c.s.Index.Packs.State(pack); err == nil { // otherwise the estimate is too low
			size += state.SavedBytes
		}

		each = leaf.BlockSize // used if the pack has been deleted
		if size > 0 && total > 0 {
			each = min(each, float64(size)/float64(total))
		}

		known[pack] = each
		return each
	}
}
