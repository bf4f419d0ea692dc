package apierr

import (
	"context"
	"errors"
	"fmt"
	"testing"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/gateway/access"
	"github.com/weirstor/weir/intercept"
	"github.com/weirstor/weir/raftstore/clone"
	"github.com/weirstor/weir/replicate/rpc"
	"github.com/weirstor/weir/target"
)

// Programs rely on a problem's status and type, and the type determines the exit code.
func TestErrorsAsProblems(t *testing.T) {
	remote := func(err error) error { return FromCluster(rpc.FromStatus(rpc.ToStatus(err))) }
	for _, c := range []struct {
		way          func(error) error
		status       int
		code, prefix string
		errs         []error
	}{
		{remote, 403, "forbidden", "not allowed: ", []error{rpc.ErrDenied, rpc.ErrRevoked}},
		{remote, 404, "not-found", "not found: ", []error{rpc.ErrUnknown}},
		{remote, 400, "invalid", "invalid request: ", []error{rpc.ErrBadRequest}},
		{remote, 409, "conflict", "conflict: ", []error{rpc.ErrExists, rpc.ErrInUse, rpc.ErrOwned, rpc.ErrTooOld}},
		{remote, 401, "unauthorized", "not authorized: ", []error{rpc.ErrToken}},
		{remote, 503, "unavailable", "not available now: ", []error{rpc.ErrNoQuorum, rpc.ErrNotIngested}},
		{remote, 500, "internal", "provider: ", []error{rpc.ErrStaleTerm, rpc.ErrForeign, rpc.ErrNotHead, rpc.ErrFork, rpc.ErrHistory,
			rpc.ErrOtherGroup, rpc.ErrForgotten, rpc.ErrMissing, rpc.ErrDamaged, rpc.ErrFull, rpc.ErrQuota, rpc.ErrBucketUnavailable}},
		{FromCluster, 503, "unavailable", "not available now: ", []error{&rpc.NotLeader{}, context.Canceled}},
		{FromCluster, 400, "invalid", "invalid request: ", []error{clone.ErrSpec}},
		{FromCluster, 409, "conflict", "conflict: ", []error{clone.ErrExists}},
		{FromCluster, 404, "not-found", "not found: ", []error{clone.ErrNotFound}},
		{FromCluster, 500, "internal", "provider: ", []error{clone.ErrDamaged}},
		{Wrap, 400, "invalid", "invalid request: ", []error{access.ErrRule}},
		{Wrap, 409, "conflict", "conflict: ", []error{access.ErrConflict}},
		{Wrap, 500, "internal", "", []error{access.ErrDamaged}},
		{FromVolume, 400, "invalid", "invalid request: ", []error{intercept.ErrArgument, intercept.ErrImage}},
		{FromVolume, 409, "conflict", "conflict: ", []error{intercept.ErrExists, intercept.ErrBusy, intercept.ErrInUse}},
		{FromVolume, 404, "not-found", "not found: ", []error{intercept.ErrNotFound}},
		{FromVolume, 404, "not-found", "", []error{FromCluster(rpc.ErrUnknown)}},
		{FromVolume, 500, "internal", "", []error{errors.New("other"), target.ErrOutOfRange, target.ErrNoSpace, intercept.ErrNotGroup}},
	} {
		for _, err := range c.errs {
			p := api.ProblemOf(c.way(fmt.Errorf("call: %w", err)))
			if text := c.prefix + "call: " + err.Error(); p.Status != c.status || p.Type != "urn:weir:problem:"+c.code || p.Detail != text {
				t.Errorf("%d, %s, %q; want %d, %s, %q", p.Status, p.Type, p.Detail, c.status, c.code, text)
			}
		}
	}
}

// A gateway depends on the reason for which a node refuses a clone request, and retries for some
// reasons.
func TestCloneErrorsOnTheWire(t *testing.T) {
	for _, c := range []struct {
		reason error
		prefix string
		errs   []error
	}{
		{rpc.ErrInUse, "in use: ", []error{api.ErrConflict, FromCluster(clone.ErrExists), Wrap(access.ErrConflict), FromCluster(rpc.ErrTooOld)}},
		{rpc.ErrBadRequest, "bad request: ", []error{api.ErrInvalid, FromCluster(clone.ErrSpec), Wrap(access.ErrRule)}},
		{rpc.ErrUnknown, "no such object: ", []error{api.ErrNotFound, FromCluster(clone.ErrNotFound), FromCluster(rpc.ErrUnknown)}},
		{rpc.ErrNotIngested, "this node does not hold the point yet: ", []error{ErrStopping, FromCluster(context.DeadlineExceeded)}},
		{rpc.ErrNoQuorum, "this node does not hold the point yet: ", []error{FromCluster(rpc.ErrNoQuorum)}},
		{rpc.ErrDenied, "", []error{FromCluster(rpc.ErrDenied)}},
		{rpc.ErrToken, "", []error{FromCluster(rpc.ErrToken)}},
		{rpc.ErrBadRequest, "", []error{rpc.ErrBadRequest}},
	} {
		for _, err := range c.errs {
			got := rpc.FromStatus(rpc.ToStatus(ToRPC(err)))
			if text := c.prefix + err.Error(); !errors.Is(got, c.reason) || got.Error() != text {
				t.Errorf("%q, want %q for the reason %q", got, text, c.reason)
			}
		}
	}

	for _, err := range []error{nil, api.ErrUnsupported, FromCluster(clone.ErrDamaged)} {
		if got := ToRPC(err); got != err {
			t.Errorf("%v became %v", err, got)
		}
	}
}
