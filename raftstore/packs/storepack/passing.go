package storepack

import (
	"slices"
	"sync"

	"github.com/weirstor/weir/raftstore/packs/durable"
)

// passingPacks is how many packs stay in the page cache, for standby disks to read: several epochs of a burst.
const passingPacks = 48

// passing takes packs that were written in bulk out of the page cache. Else a first sync would push all else out of it, and new pages cost
// several times the processor time of used ones. Safe for concurrent use.
type passing struct {
	drop func(no uint32)

	mu      sync.Mutex
	cached  []passage       // the oldest first
	dropped map[uint32]bool // once, and not read since
}

type passage struct {
	no    uint32
	again bool
}

// wrote notes that pack no has got frames in bulk.
func (p *passing) wrote(no uint32) {
	p.pass(passage{no: no}, func() bool { return !slices.Contains(p.cached, passage{no: no}) })
}

// read notes that whole frames of pack no are read. A disk that has fallen behind reads what was dropped, which then passes again.
func (p *passing) read(no uint32) {
	p.pass(passage{no, true}, func() bool { return p.dropped[no] })
}

// pass makes n the newest if it is due, which is asked with the lock, and drops the oldest.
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

// forget is for a pack that is deleted.
func (p *passing) forget(no uint32) {
	p.mu.Lock()
	defer p.mu.Unlock()
	delete(p.dropped, no)
	p.cached = slices.DeleteFunc(p.cached, func(n passage) bool { return n.no == no })
}

// uncache is passing.drop.
func (s *Store) uncache(no uint32) {
	if f, err := s.open(no); err == nil { // else it only stays cached
		durable.Drop(f)
		_ = f.Close() // read only
	}
}
