package rpc

import (
	"sync"
	"time"
)

// Trouble describes why a Client is retrying calls.
type Trouble struct {
	Err    error     // error of the latest attempt; nil: no call is being retried
	Since  time.Time // time of the first failed attempt
	Quorum bool      // a node reported too few replicas or no leader; false: no node was reachable
}

// trouble holds a Client's current Trouble.
type trouble struct {
	mu  sync.Mutex
	now Trouble
}

// note records the outcome of one round over the addresses.
func (t *trouble) note(err error, now time.Time) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if !retryable(err) {
		t.now = Trouble{}
		return
	}
	if t.now.Err == nil {
		t.now.Since = now
	}
	t.now.Err, t.now.Quorum = err, waitsForQuorum(err)
}

// Trouble returns the reason why calls are being retried, or zero if the last round was answered. It is safe for
// concurrent use.
func (c *Client) Trouble() Trouble {
	c.trouble.mu.Lock()
	defer c.trouble.mu.Unlock()
	return c.trouble.now
}
