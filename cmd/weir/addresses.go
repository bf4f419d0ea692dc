package main

import (
	"cmp"
	"slices"

	"github.com/weirstor/weir/admin/api"
)

// address is one line of where a daemon is reached.
type address struct{ what, where string }

// listening lists where a daemon is reached. An NBD server without a TCP port is told by its sockets.
func listening(a api.Addresses) []address {
	all := []address{{"NBD", cmp.Or(a.NBD, a.NBDListeners)}, {"iSCSI", a.ISCSI}, {"provider", a.Provider}, {"page", a.Page}}
	return slices.DeleteFunc(all, func(l address) bool { return l.where == "" })
}
