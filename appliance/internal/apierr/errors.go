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

// Wrap puts the API's error for its kind before err, unless it has that.
func Wrap(err error) error {
	if p := problemFor(err); p != nil && !errors.Is(err, p) {
		return fmt.Errorf("%w: %w", p, err)
	}
	return err
}

// ToRPC puts the reason for its problem before err. It is for the calls at a node's port that are answered by what serves the API.
func ToRPC(err error) error {
	for _, p := range problems {
		if p.reason != nil && errors.Is(err, p.err) {
			return fmt.Errorf("%w: %w", p.reason, err)
		}
	}
	return err
}

// FromCluster is apiError for what the provider has answered, or has not.
func FromCluster(err error) error {
	switch {
	case err == nil:
		return nil
	case rpc.Unreached(err) || rpc.Unanswered(err):
		return unreachedError{err}
	case problemFor(err) != nil:
		return Wrap(err)
	case errors.Is(err, context.DeadlineExceeded) || errors.Is(err, context.Canceled):
		return fmt.Errorf("%w: %w", api.ErrUnavailable, err)
	}
	return fmt.Errorf("provider: %w", err)
}

// unreachedError is a call that no node answered.
type unreachedError struct{ call error }

func (e unreachedError) Error() string {
	if rpc.Unanswered(e.call) {
		return fmt.Sprintf("%v: the provider cluster does not answer in time", api.ErrUnavailable)
	}
	return fmt.Sprintf("%v: no provider is reached (%s)", api.ErrUnavailable, rpc.Cause(e.call))
}

func (e unreachedError) Action() string { return "try again when weir status shows the cluster" }

func (e unreachedError) Unwrap() []error {
	if rpc.Unanswered(e.call) {
		return []error{api.ErrUnavailable, e.call, context.DeadlineExceeded}
	}
	return []error{api.ErrUnavailable, e.call}
}

var ErrStopping = fmt.Errorf("%w: weir is stopping", api.ErrUnavailable)

// FromVolume is apiError for what the write path refuses, with what to do about it.
func FromVolume(err error) error {
	switch {
	case errors.Is(err, intercept.ErrImage): // it says that itself
	case errors.Is(err, intercept.ErrBusy):
		return api.Advise(Wrap(err), "bring the provider back, so that it can be committed, and try again")
	case errors.Is(err, intercept.ErrInUse):
		return api.Advise(Wrap(err), "shut down what uses it, or unmount it, and try again")
	case errors.Is(err, syscall.EFBIG):
		return api.At("size", api.Advise(fmt.Errorf("%w: the file system of the data folder takes no file of that size", api.ErrInvalid),
			"ext4 takes files below 16 TiB; put the data folder on XFS, which takes more"))
	}
	return Wrap(err)
}

// Timeout says what a wait that ended with its context was waiting for.
func Timeout(ctx context.Context, reason string) error {
	if reason == "" {
		reason = "the provider has not committed it yet"
	}
	if cause := context.Cause(ctx); errors.Is(cause, api.ErrTimeout) {
		return fmt.Errorf("%w: %s", cause, reason)
	}
	return fmt.Errorf("%w: %w: %s", api.ErrTimeout, ctx.Err(), reason)
}
