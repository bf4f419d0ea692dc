package rpc

import "github.com/weirstor/weir/target/errkind"

// What a provider refuses because of who asks. Both cross the wire as an ErrBadRequest with a mark: builds that do not know
// the mark take them for that, and give up a restore instead of trying for ever with their volumes closed.
var (
	// ErrDenied says that the caller has no right to the call, or to its object. It is an ErrBadRequest.
	ErrDenied error = &denial{"denied", "refused by the cluster", ErrBadRequest}
	// ErrRevoked says that the caller's certificate does not count: it was revoked, or its node is no member. It is an ErrDenied.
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
