package rpc

import (
	"errors"
	"sync"
	"time"
)

// RetryReason describes why a Client is retrying calls.
type RetryReason struct {
	Err    error     // error of the latest attempt; nil: no call is being retried
	Since  time.Time // time of the first failed attempt
	Quorum bool      // a node reported too few replicas or no leader; false: the leader or all nodes were unreachable
}

// LeaderUnreachable reports whether nodes answer, but the one that they name as their leader does
// not.
func (r RetryReason) LeaderUnreachable() bool { return errors.As(r.Err, new(*UnreachableLeader)) }

// trouble holds a Client's current RetryReason.
type trouble struct {
	mu     sync.Mutex
	now    RetryReason
	failed time.Time // when the latest failed round ended
}

// troubleExpiry is how long a failure counts as current. Retries fail every few seconds while the
// cause lasts, so an attempt that has run for longer has reached a node. On a slow link it may take
// minutes to end.
const troubleExpiry = 5 * retryDelayMax

// note records the outcome of a round over the addresses that has just ended.
func (t *trouble) note(err error, began time.Time) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if !retryable(err) {
		t.now = RetryReason{}
		return
	}
	if t.now.Err == nil {
		t.now.Since = began
	}
	t.now.Err, t.failed = err, time.Now()
	t.now.Quorum = waitsForQuorum(err) && !t.now.LeaderUnreachable()
}

func (t *trouble) current() RetryReason {
	t.mu.Lock()
	defer t.mu.Unlock()
	if time.Since(t.failed) > troubleExpiry {
		return RetryReason{}
	}
	return t.now
}

// RetryReason returns the reason why calls are being retried, or zero if the last round was
// answered. It is safe for concurrent use.
func (c *Client) RetryReason() RetryReason { return c.trouble.current() }
