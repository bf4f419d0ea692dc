package host

import "github.com/weirstor/weir/admin/api"

// ErrUnsupported is api.ErrUnsupported with a text that suits a server, which has no role.
var ErrUnsupported error = unsupported{}

type unsupported struct{}

func (unsupported) Error() string { return "not supported on this server" }
func (unsupported) Unwrap() error { return api.ErrUnsupported }
