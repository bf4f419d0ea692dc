package describe

import (
	"fmt"
	"slices"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/replicate/rpc"
	"github.com/weirstor/weir/target/shell"
)

// Retired reports whether an operator has retired the machine of a group.
func Retired(g *rpc.GroupStatus) bool { return g.GetMachine().GetRetirement() != nil }

// CheckNotRetired refuses an operation on a retired machine before it changes anything. The cluster
// would refuse it later.
func CheckNotRetired(g *rpc.GroupStatus) error {
	if !Retired(g) {
		return nil
	}
	return api.Advise(fmt.Errorf("%w: machine %s was retired", api.ErrConflict, g.GetMachine().GetName()), "%s",
		api.Step("to use it again, first run on a provider node", shell.Join("weir", "machine", "retire", UUID(g.GetGroup()), "--cancel")))
}

// WasRetired is like Retired for a group's UUID, and also knows the groups that have been deleted
// since. st is a node's status.
func WasRetired(st *rpc.StatusReply, id string) bool {
	for _, g := range st.GetGroups() {
		if UUID(g.GetGroup()) == id {
			return Retired(g)
		}
	}
	return slices.ContainsFunc(st.GetHosts(), func(h *rpc.HostRecord) bool { return slices.Contains(h.GetRetired(), id) })
}

// FreeAt returns when the group of a retired machine is due for deletion, or zero if r is nil.
func FreeAt(r *rpc.Retirement) time.Time {
	return Time(r.GetSince()).Add(time.Duration(r.GetKeepDays()) * 24 * time.Hour)
}
