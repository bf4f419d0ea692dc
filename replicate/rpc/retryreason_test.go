package rpc

import (
	"testing"
	"testing/synctest"
	"time"
)

// A failure is no longer reported once the next attempt has run for longer than a failing one would.
func TestRetryReasonExpires(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var c Client
		began := time.Now()
		for range 20 {
			c.trouble.note(ErrNotLeader, time.Now())
			time.Sleep(retryDelayMax)
		}
		if r := c.RetryReason(); r.Err == nil || !r.Since.Equal(began) {
			t.Errorf("while retries fail: %+v", r)
		}
		time.Sleep(troubleExpiry)
		if r := c.RetryReason(); r.Err != nil {
			t.Errorf("during a long attempt: %+v", r)
		}
	})
}

func TestThrottled(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var traffic Traffic
		traffic.Limit.Set(1000)
		if traffic.Limit.wait(500, nil); traffic.Throttled() {
			t.Error("throttled, although no write has waited")
		}
		if traffic.Limit.wait(500, nil); !traffic.Throttled() {
			t.Error("not throttled after a write has waited")
		}
		if time.Sleep(limitMemory); traffic.Throttled() {
			t.Error("still throttled")
		}
	})
}
