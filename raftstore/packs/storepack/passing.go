package storepack

import (
	"slices"
	"sync"

	"github.com/weirstor/weir/intercept/durable"
)

// passingPacks is how many bulk-written packs stay in the page cache for standby disks to read. It
// covers several epochs of a write burst.
const passingPacks = 48

// passing evicts bulk-written packs from the page cache. Otherwise a first sync would push out
// everything else, and allocating new pages costs several times as much CPU time as reusing pages.
// It is safe for concurrent use.
type passing struct {
	drop func(no uint32)

	mu      sync.Mutex
	cached  []passage       // oldest first
	dropped map[uint32]bool // packs that were evicted once and have not been read since
}

type passage struct {
	no    uint32
	again bool
}

// wrote records a bulk write to pack no.
func (p *passing) wrote(no uint32) {
	p.pass(passage{no: no}, func() bool { return !slices.Contains(p.cached, passage{no: no}) })
}

// read records a bulk read of pack no. A lagging standby disk reads packs that were already
// evicted, so they are queued for eviction again.
func (p *passing) read(no uint32) {
	p.pass(passage{no, true}, func() bool { return p.dropped[no] })
}

// pass queues n if due returns true, and evicts the oldest pack if the queue is full. due is called
// with the mutex held.
func (p *passing) pass(n passage, due func() bool) {
	var old passage
	p.mu.Lock()
	if due() {
		delete(p.dropped, n.no)
		p.cached = append(p.cached, n)
	}

	if len(p.cached) > passingPacks {
		if old, p.cached = p.cached[0], p.cached[1:]; !old.again {
			p.dropped[old.no] = true
		}
	}
	p.mu.Unlock()

	if old.no != 0 {
		p.drop(old.no)
	}
}

// forget stops tracking a deleted pack.
func (p *passing) forget(no uint32) {
	p.mu.Lock()
	defer p.mu.Unlock()
	delete(p.dropped, no)
	p.cached = slices.DeleteFunc(p.cached, func(n passage) bool { return n.no == no })
}

// uncache evicts a pack from the page cache. It is the drop function of s.passing.
func (s *Store) uncache(no uint32) {
	if f, err := s.open(no); err == nil { // on failure the pack just stays cached
		durable.Drop(f)
		_ = f.Close() // read only
	}
}
