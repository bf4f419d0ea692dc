package group

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/replicate"
	"github.com/weirstor/weir/replicate/rpc"
)

// TestRefusedHealth checks that every reason why a provider refuses points comes with an action for
// the operator.
func TestRefusedHealth(t *testing.T) {
	if h := refusedHealth("main", nil); h != (api.Health{State: api.HealthOK}) {
		t.Errorf("nothing is refused: %+v", h)
	}

	for err, do := range map[error]string{
		rpc.ErrFull:     "free space",
		rpc.ErrQuota:    "weir group quota",
		rpc.ErrNoQuorum: "start the provider nodes",
	} {
		h := refusedHealth("main", fmt.Errorf("node p1: %w", err))
		if h.State != api.HealthDegraded || !strings.Contains(h.Reason, err.Error()) || !strings.Contains(h.Action, do) {
			t.Errorf("%v: %+v", err, h)
		}
	}
}

// TestHeldCalls: calls that are tried again for long say whether the cluster lacks a quorum or is
// not reached; an election is not worth a word.
func TestHeldCalls(t *testing.T) {
	long, now := time.Now().Add(-time.Hour), time.Now()
	for _, c := range []struct {
		trouble rpc.RetryReason
		want    error
	}{
		{rpc.RetryReason{}, nil},
		{rpc.RetryReason{Err: rpc.ErrNotLeader, Since: now, Quorum: true}, nil},
		{rpc.RetryReason{Err: rpc.ErrNotLeader, Since: long, Quorum: true}, rpc.ErrNoQuorum},
		{rpc.RetryReason{Err: errors.New("connection refused"), Since: long}, errUnreached},
	} {
		err := stalled(c.trouble)
		if !errors.Is(err, c.want) {
			t.Errorf("%+v: %v, want %v", c.trouble, err, c.want)
		}
		if h := refusedHealth("main", err); (h.State == api.HealthOK) != (c.want == nil) || (h.Action == "") != (c.want == nil) {
			t.Errorf("%+v: %+v", c.trouble, h)
		}
	}
}

// A refused epoch is retried in a new session, which opens without an error. The group's error must
// stay until a commit.
func TestErrorLastsBetweenRetries(t *testing.T) {
	for _, st := range []replicate.Status{
		{State: replicate.Connecting, Reason: rpc.ErrQuota.Error(), Refused: rpc.ErrQuota},
		{State: replicate.Following, Refused: rpc.ErrQuota},
		{State: replicate.Following, Damage: rpc.ErrQuota},
	} {
		if got := shipperError(st); got != rpc.ErrQuota.Error() {
			t.Errorf("%+v: %q", st, got)
		}
	}

	if got := shipperError(replicate.Status{State: replicate.Following}); got != "" {
		t.Errorf("after a commit: %q", got)
	}
}
