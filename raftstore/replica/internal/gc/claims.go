package gc

import (
	"sync"
)

// claims admits concurrent jobs. A pack that is being rewritten must get no new reference, so a job
// claims its own pack exclusively, and shares the packs to which it may add references. A job waits
// only before it holds any claim, so there is no deadlock.
type claims struct {
	jobsMax int

	mu        sync.Mutex
	released  sync.Cond
	rewriting map[uint32]bool
	sharers   map[uint32]int
}

func newClaims(jobsMax int) *claims {
	c := &claims{jobsMax: jobsMax, rewriting: map[uint32]bool{}, sharers: map[uint32]int{}}
	c.released.L = &c.mu
	return c
}

// begin waits until a job may rewrite a pack.
func (c *claims) begin(no uint32) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for len(c.rewriting) == c.jobsMax || c.rewriting[no] || c.sharers[no] > 0 {
		c.released.Wait()
	}
	c.rewriting[no] = true
}

// share claims a pack as the target of references, unless it is being rewritten.
func (c *claims) share(no uint32) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if !c.rewriting[no] {
		c.sharers[no]++
	}
	return !c.rewriting[no]
}

// end releases the claims of a job.
func (c *claims) end(no uint32, shared []uint32) {
	c.mu.Lock()
	defer c.mu.Unlock()
	delete(c.rewriting, no)
	for _, other := range shared {
		c.sharers[other]--
		if c.sharers[other] == 0 {
			delete(c.sharers, other)
		}
	}
	c.released.Broadcast()
}
