package rpc

import "github.com/weirstor/weir/target/errkind"

// Authorisation errors. Both are sent as an ErrBadRequest with a marker. Callers treat them like
// any ErrBadRequest, and so abandon a restore instead of retrying forever with its volumes closed.
var (
	// ErrDenied means that the caller is not permitted to make the call or to access its object. It
	// wraps ErrBadRequest.
	ErrDenied error = &denial{"denied", "refused by the cluster", ErrBadRequest}
	// ErrRevoked means that the caller's certificate was revoked, or belongs to a node that is not
	// a member. It wraps ErrDenied.
	ErrRevoked error = &denial{"revoked", "the cluster does not accept this certificate", ErrDenied}
)

const denialKey = "denial"

var denials = map[string]error{"denied": ErrDenied, "revoked": ErrRevoked}

type denial struct {
	name, text string
	wider      error
}

func (d *denial) Error() string { return d.text }

func (d *denial) Is(target error) bool { return target == errkind.Forbidden }

func (d *denial) Unwrap() error { return d.wider }
