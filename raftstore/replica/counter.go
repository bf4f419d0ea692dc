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

// StoredBytes returns how many bytes of store packs, compressed as they are stored, the points of a group take here; of objects in the
// bucket too, which other replicas count as well. ok is false while that is being found out, once after Open and for each group
// that is asked for. It never blocks.
//
// What is live counts, not what waits to be compacted; see index.Size for how exact that is.
func (s *Set) StoredBytes(id ident.GroupID) (bytes int64, ok bool) {
	if h, ok := s.store.Index.Sizes.Of(id); ok {
		return h.Bytes, true
	}
	s.counter.ask(id)
	return 0, false
}

// counter counts what groups store, one after the other. The Set owns it and its goroutine. It only reads, and guards which
// groups were asked for.
type counter struct {
	s      *store.Store
	groups *group.Table
	bucket *cloud.Objects // nil: there is no bucket
	wake   chan struct{}  // buffers one

	mu    sync.Mutex
	asked map[ident.GroupID]bool
}

func newCounter(s *store.Store, groups *group.Table, inBucket *cloud.Objects) *counter {
	return &counter{s: s, groups: groups, bucket: inBucket, wake: make(chan struct{}, 1), asked: map[ident.GroupID]bool{}}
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

// take returns the groups that were asked for, and forgets them.
func (c *counter) take() map[ident.GroupID]bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	asked := c.asked
	c.asked = map[ident.GroupID]bool{}
	return asked
}

// run works until the set is closed.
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
				c.s.Opt.Logger.Error("replica: count what a group stores", "group", id, "err", err)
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

// blockBytes returns what a block takes, on the mean, of a pack: of its size, what all blocks that were written to it have in equal
// parts. Of a pack that is written to meanwhile the blocks are counted before the size is looked up, so that what comes in between
// makes a share too large, and at most a whole block, rather than too small.
func (c *counter) blockBytes() func(pack uint32) float64 {
	known := map[uint32]float64{}
	return func(pack uint32) float64 {
		each, ok := known[pack]
		if ok {
			return each
		}
		total := c.s.Index.Packs.Usage(pack).Total
		size := c.s.Packs.Size(pack)
		if storepack.IsShared(pack) && c.bucket != nil {
			if o, err := c.bucket.Find(pack); err == nil {
				size = int64(o.Size)
			}
		}
		each = leaf.BlockSize // of a pack that is gone since
		if size > 0 && total > 0 {
			each = min(each, float64(size)/float64(total))
		}
		known[pack] = each
		return each
	}
}
