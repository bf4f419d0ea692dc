package describe

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/replicate/rpc"
)

// HomeGateway returns the gateway of the host to which a group's machine belongs, even while it is
// at the standby site.
func HomeGateway(g *rpc.GroupStatus) string {
	if m := g.GetMachine(); m.GetLive() != nil {
		return cmp.Or(m.GetHome().GetGateway(), g.GetGatewayName())
	}
	return g.GetGatewayName()
}

// Select returns the IDs of the selected groups. A name that matches none of the groups is an
// error, in which scope describes them, as in "plan shop".
func Select(groups []*rpc.GroupStatus, in api.Selection, scope string) (map[string]bool, error) {
	ids := map[string]bool{}
	add := func(matches func(*rpc.GroupStatus) bool) (found bool) {
		for _, g := range groups {
			if matches(g) {
				ids[UUID(g.GetGroup())], found = true, true
			}
		}
		return found
	}

	missing := func(what, name string) error {
		return api.Advise(fmt.Errorf("%w: %s has no %s %.140q", api.ErrNotFound, scope, what, name),
			"%s", api.Step("to list the machines with their hosts and plans", "weir machine list"))
	}

	add(func(*rpc.GroupStatus) bool { return in.All() })
	for _, name := range in.HostNames() {
		if !add(func(g *rpc.GroupStatus) bool { return HomeGateway(g) == name }) {
			return nil, missing("machine of host", name)
		}
	}

	for _, name := range in.MachineNames() {
		named := FindMachine(groups, name)
		if !add(func(g *rpc.GroupStatus) bool {
			return g == named || slices.Contains([]string{UUID(g.GetGroup()), GroupName(g), HomeName(g)}, name)
		}) {
			return nil, missing("machine", name)
		}
	}

	return ids, nil
}
