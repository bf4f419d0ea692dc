package render

import (
	"cmp"
	"slices"

	"github.com/weirstor/weir/admin/api"
)

// Address is one line of where a daemon is reached.
type Address struct{ Label, Value string }

// Addresses lists where a daemon is reached. An NBD server without a TCP port is told by its sockets.
func Addresses(a api.Addresses) []Address {
	all := []Address{{"NBD", cmp.Or(a.NBD, a.NBDListeners)}, {"iSCSI", a.ISCSI}, {"provider", a.Provider}, {"page", a.Page}}
	return slices.DeleteFunc(all, func(l Address) bool { return l.Value == "" })
}
