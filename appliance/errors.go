package appliance

import (
	"context"
	"errors"
	"fmt"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/replicate/rpc"
	"github.com/weirstor/weir/target/errkind"
)

// problems has the API's error for each kind that callers can act on. The first row that fits counts.
var problems = []struct {
	kind errkind.Kind
	err  error
}{
	{errkind.Forbidden, api.ErrForbidden}, {errkind.NotFound, api.ErrNotFound}, {errkind.Invalid, api.ErrInvalid},
	{errkind.Conflict, api.ErrConflict}, {errkind.Unauthorized, api.ErrUnauthorized},
	{errkind.Unavailable, api.ErrUnavailable}, {errkind.NotHere, api.ErrUnavailable},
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
