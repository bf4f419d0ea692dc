package appliance

import (
	"context"
	"errors"
	"fmt"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/replicate/rpc"
	"github.com/weirstor/weir/target/errkind"
)

// problems has the API's error for each kind that callers can act on, and the reason that stands for it at a node's port.
// The first row that fits counts.
var problems = []struct {
	kind   errkind.Kind
	err    error
	reason error // nil: only errors of rpc are of the kind, and they are reasons themselves
}{
	{errkind.Forbidden, api.ErrForbidden, nil},
	{errkind.NotFound, api.ErrNotFound, rpc.ErrUnknown},
	{errkind.Invalid, api.ErrInvalid, rpc.ErrBadRequest},
	{errkind.Conflict, api.ErrConflict, rpc.ErrInUse},
	{errkind.Unauthorized, api.ErrUnauthorized, nil},
	{errkind.Unavailable, api.ErrUnavailable, rpc.ErrNotIngested},
	{errkind.NotHere, api.ErrUnavailable, rpc.ErrNotIngested},
}

// problemFor returns the API's error for the kind of err; nil if there is none.
func problemFor(err error) error {
	for _, p := range problems {
		if errors.Is(err, p.kind) {
			return p.err
		}
	}
	return nil
}

// apiError puts the API's error for its kind before err, unless it has that.
func apiError(err error) error {
	if p := problemFor(err); p != nil && !errors.Is(err, p) {
		return fmt.Errorf("%w: %w", p, err)
	}
	return err
}

// nodeError puts the reason for its problem before err. It is for the calls at a node's port that are answered by what serves the API.
func nodeError(err error) error {
	for _, p := range problems {
		if p.reason != nil && errors.Is(err, p.err) {
			return fmt.Errorf("%w: %w", p.reason, err)
		}
	}
	return err
}

// clusterError is apiError for what the provider has answered, or has not.
func clusterError(err error) error {
	switch {
	case err == nil:
		return nil
	case rpc.Unreached(err) || rpc.Unanswered(err):
		return unreachedError{err}
	case problemFor(err) != nil:
		return apiError(err)
	case errors.Is(err, context.DeadlineExceeded) || errors.Is(err, context.Canceled):
		return fmt.Errorf("%w: %w", api.ErrUnavailable, err)
	}
	return fmt.Errorf("provider: %w", err)
}
