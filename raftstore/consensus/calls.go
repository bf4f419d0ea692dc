package consensus

import (
	"sync"

	"github.com/hashicorp/raft"
)

// calls tracks the callers that are waiting for Raft. Raft may be shut down only when there are
// none and no more can arrive, because hashicorp/raft v1.7.3 never answers requests that are queued
// at or after shutdown.
type calls struct {
	mu      sync.Mutex
	closed  bool
	waiting sync.WaitGroup
	ended   <-chan struct{} // closed if Raft was stopped while a write of its term was waiting for disk space
}

// begin reports whether Raft may be called. If it returns true, the caller must call end.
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

// outcome returns the result of wait, or raft.ErrRaftShutdown if Raft is stopped first. In that
// case it is unknown whether the call took effect, and the waiting goroutine is leaked because a
// future cannot be canceled.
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

// close rejects new calls and waits for the pending ones. A leader that cannot commit fails them
// when its lease expires. See DisconnectSoon.
func (c *calls) close() {
	c.mu.Lock()
	c.closed = true
	c.mu.Unlock()
	c.waiting.Wait()
}
