package rpc

import (
	"sync"
	"time"
)

// RetryReason describes why a Client is retrying calls.
type RetryReason struct {
	Err    error     // error of the latest attempt; nil: no call is being retried
	Since  time.Time // time of the first failed attempt
	Quorum bool      // a node reported too few replicas or no leader; false: no node was reachable
}

// trouble holds a Client's current RetryReason.
type trouble struct {
	mu  sync.Mutex
	now RetryReason
}

// note records the outcome of one round over the addresses.
func (t *trouble) note(err error, now time.Time) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if !retryable(err) {
		t.now = RetryReason{}
		return
	}
	if t.now.Err == nil {
		t.now.Since = now
	}
	t.now.Err, t.now.Quorum = err, waitsForQuorum(err)
}

// RetryReason returns the reason why calls are being retried, or zero if the last round was answered. It is safe for
// concurrent use.
func (c *Client) RetryReason() RetryReason {
	c.trouble.mu.Lock()
	defer c.trouble.mu.Unlock()
	return c.trouble.now
}
