package consensus

import (
	"sync"

	"github.com/hashicorp/raft"
)

// calls are those who wait for an answer of Raft. It is shut down only when there are none, and none can come: hashicorp/raft v1.7.3
// never answers what lies in its queues then, or is put there later.
type calls struct {
	mu      sync.Mutex
	closed  bool
	waiting sync.WaitGroup
	ended   <-chan struct{} // Raft was ended while a term waited for room
}

// begin reports whether Raft may be called; end has to follow then.
func (c *calls) begin() bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if !c.closed {
		c.waiting.Add(1)
	}
	return !c.closed
}

func (c *calls) end() { c.waiting.Done() }

// await makes a call and returns its outcome.
func (c *calls) await(call func() raft.Future) error {
	if !c.begin() {
		return raft.ErrRaftShutdown
	}
	defer c.end()
	return c.outcome(func() error { return call().Error() })
}

// outcome returns what wait does, or raft.ErrRaftShutdown when Raft was ended: it is unknown then whether the call took effect. A future
// can not be cancelled, so its goroutine stays behind in that case.
func (c *calls) outcome(wait func() error) error {
	answer := make(chan error, 1)
	go func() { answer <- wait() }()
	select {
	case err := <-answer:
		return err
	case <-c.ended:
		return raft.ErrRaftShutdown
	}
}

// close returns when the last call is answered. A leader that can not commit answers them when its lease ends: see Withdraw.
func (c *calls) close() {
	c.mu.Lock()
	c.closed = true
	c.mu.Unlock()
	c.waiting.Wait()
}
