package rpc

import (
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

// A failure is no longer reported once the next attempt has run for longer than a failing one
// would.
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
		if traffic.Limit.wait(limitSlice, nil); traffic.Throttled() {
			t.Error("throttled, although no write has waited")
		}
		if traffic.Limit.wait(limitSlice, nil); !traffic.Throttled() {
			t.Error("not throttled after a write has waited")
		}
		if time.Sleep(limitMemory); traffic.Throttled() {
			t.Error("still throttled")
		}
	})
}

func TestRetryReasonOfAnUnreachableLeader(t *testing.T) {
	refused, redirect := status.Error(codes.Unavailable, "connection refused"), &NotLeader{Address: "p1"}
	for name, c := range map[string]struct {
		tried map[string]error
		want  bool
	}{
		"the leader refuses connections": {map[string]error{"p1": refused, "p2": redirect}, true},
		"the leader has stepped down": {map[string]error{
			"p1": &NotLeader{},
			"p2": redirect,
			"p3": refused,
		}, false},
		"the leader answers under another address": {map[string]error{
			"p1":      refused,
			"p2":      redirect,
			"outside": ErrNoQuorum,
		}, false},
	} {
		var retries trouble
		retries.note(explainRedirect(redirect, c.tried), time.Now())
		if got := retries.current(); got.LeaderUnreachable() != c.want || got.Quorum == c.want {
			t.Errorf("%s: the reason is %+v", name, got)
		}
	}
}
