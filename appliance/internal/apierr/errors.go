package apierr

import (
	"context"
	"errors"
	"fmt"
	"syscall"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/intercept"
	"github.com/weirstor/weir/replicate/rpc"
	"github.com/weirstor/weir/target/errkind"
	"github.com/weirstor/weir/target/stall"
)

// problems maps each error kind that callers can act on to its API error, and to the rpc error that
// represents it at a node's port. The first matching row applies.
var problems = []struct {
	kind   errkind.Kind
	err    error
	reason error // nil if only rpc errors have this kind, which need no translation
}{
	{errkind.Forbidden, api.ErrForbidden, nil},
	{errkind.NotFound, api.ErrNotFound, rpc.ErrUnknown},
	{errkind.Invalid, api.ErrInvalid, rpc.ErrBadRequest},
	{errkind.Conflict, api.ErrConflict, rpc.ErrInUse},
	{errkind.Unauthorized, api.ErrUnauthorized, nil},
	{errkind.Unavailable, api.ErrUnavailable, rpc.ErrNotIngested},
	{errkind.NotHere, api.ErrUnavailable, rpc.ErrNotIngested},
}

// problemFor returns the API error for the kind of err, or nil if there is none.
func problemFor(err error) error {
	for _, p := range problems {
		if errors.Is(err, p.kind) {
			return p.err
		}
	}
	return nil
}

// Wrap wraps err in the API error for its kind, unless err already matches that error.
func Wrap(err error) error {
	if p := problemFor(err); p != nil && !errors.Is(err, p) {
		return fmt.Errorf("%w: %w", p, err)
	}
	return err
}

// ToRPC wraps an API error in the corresponding rpc error. It is for calls at a node's port that
// are served by the admin API's code.
func ToRPC(err error) error {
	for _, p := range problems {
		if p.reason != nil && errors.Is(err, p.err) {
			return fmt.Errorf("%w: %w", p.reason, err)
		}
	}
	return err
}

// FromCluster is Wrap for the error of a call to the provider cluster, including a call that got no
// answer.
func FromCluster(err error) error {
	switch {
	case err == nil:
		return nil
	case rpc.IsUnreachable(err) || rpc.IsTimeout(err):
		return unreachedError{err}
	case problemFor(err) != nil:
		return Wrap(err)
	case errors.Is(err, context.DeadlineExceeded) || errors.Is(err, context.Canceled):
		return fmt.Errorf("%w: %w", api.ErrUnavailable, err)
	}
	return fmt.Errorf("provider: %w", err)
}

// unreachedError is the error of a call that no node answered.
type unreachedError struct{ call error }

func (e unreachedError) Error() string {
	if rpc.IsTimeout(e.call) {
		return fmt.Sprintf("%v: the provider cluster does not answer in time", api.ErrUnavailable)
	}
	return fmt.Sprintf("%v: no provider is reachable (%s)", api.ErrUnavailable, rpc.Cause(e.call))
}

func (e unreachedError) Action() string {
	return "try again when weir status shows that the cluster is reachable"
}

func (e unreachedError) Unwrap() []error {
	if rpc.IsTimeout(e.call) {
		return []error{api.ErrUnavailable, e.call, context.DeadlineExceeded}
	}
	return []error{api.ErrUnavailable, e.call}
}

// ErrStopping refuses a request during shutdown.
var ErrStopping = fmt.Errorf("%w: weir is stopping", api.ErrUnavailable)

// FromVolume is Wrap for an error of the write path. It adds advice.
func FromVolume(err error) error {
	switch {
	case errors.Is(err, intercept.ErrImage): // its message already has advice
	case errors.Is(err, intercept.ErrBusy):
		return api.Advise(Wrap(err), "make the provider reachable, so that it can be committed, and try again; "+
			"or stop the gateway, which writes everything to its adopted disks")
	case errors.Is(err, intercept.ErrInUse):
		return api.Advise(Wrap(err), "shut down or unmount whatever uses it, and try again")
	case errors.Is(err, syscall.EFBIG):
		return api.At("size", api.Advise(fmt.Errorf("%w: the file system of the data directory does not support a file of that size", api.ErrInvalid),
			"ext4 supports files below 16 TiB; put the data directory on XFS"))
	}
	return Wrap(err)
}

// Timeout returns the error for a wait that ended because ctx did. reason says what was still being
// waited for.
func Timeout(ctx context.Context, reason string) error {
	if reason == "" {
		reason = "the provider has not committed it yet"
	}
	if cause := context.Cause(ctx); errors.Is(cause, api.ErrTimeout) {
		return fmt.Errorf("%w: %s", cause, reason)
	} else if errors.Is(cause, stall.ErrStalled) {
		return fmt.Errorf("%w: %w: %s", api.ErrTimeout, cause, reason)
	}
	return fmt.Errorf("%w: %w: %s", api.ErrTimeout, ctx.Err(), reason)
}
