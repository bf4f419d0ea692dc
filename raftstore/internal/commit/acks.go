package commit

import (
	"sync"

	"github.com/weirstor/weir/raftstore/meta"
	"github.com/weirstor/weir/replicate/pack"
)

// ackCacheMax bounds the packs whose acknowledgements are remembered.
const ackCacheMax = 1 << 16

// ackCache remembers which nodes acknowledged packs that are not committed yet. It is only an
// optimization: the replicas are asked about a pack that is not in it. It is safe for concurrent
// use.
type ackCache struct {
	mu    sync.Mutex
	packs map[pack.ID]ackList
}

// ackList holds the acknowledgements of one pack.
type ackList []meta.Ack

func newAckCache() *ackCache { return &ackCache{packs: make(map[pack.ID]ackList)} }

// add records acknowledgements; a later one of the same node replaces the earlier.
func (c *ackCache) add(id pack.ID, acks ...meta.Ack) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if _, ok := c.packs[id]; !ok && len(c.packs) >= ackCacheMax {
		for old := range c.packs { // any one
			delete(c.packs, old)
			break
		}
	}
	c.packs[id] = c.packs[id].with(acks)
}

// with returns l with acks added; l is not changed.
func (l ackList) with(acks []meta.Ack) ackList {
	out := append(make(ackList, 0, len(l)+len(acks)), l...)
next:
	for _, a := range acks {
		for i := range out {
			if out[i].Node == a.Node {
				out[i].Freed = max(out[i].Freed, a.Freed)
				continue next
			}
		}
		out = append(out, a)
	}

	return out
}

func (c *ackCache) get(id pack.ID) ackList {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.packs[id]
}

func (c *ackCache) forget(refs []pack.Ref) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, r := range refs {
		delete(c.packs, r.ID)
	}
}
