package describe

import (
	"slices"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/replicate/rpc"
)

// HomeNames returns the names that users know for the internal names of the groups of attached
// volumes.
func HomeNames(groups []*rpc.GroupStatus) api.HomeNames {
	// A name that a user has given to anything stays as it is.
	chosen := make(map[string]bool)
	titles := make(map[string]int)
	for _, g := range groups {
		titles[HomeName(g)]++
		chosen[HomeGroup(g)] = true
		chosen[HomeName(g)] = true
		chosen[g.GetGatewayName()] = true
		for _, v := range g.GetVolumes() {
			chosen[v.GetName()] = true
		}
	}

	names := make(api.HomeNames)
	for _, g := range groups {
		if g.GetMachine().GetKind() != "" || g.GetName() == "" {
			continue
		}

		title := HomeName(g)
		isUnique := titles[title] == 1
		if isUnique {
			names[UUID(g.GetGroup())] = api.HomeName{Title: title}
		}
		if g.GetMachine() == nil {
			continue
		}

		// A gateway finds a group by its title only while it serves the group.
		isHeld := Served(g) && !g.GetContact().GetPolicy().GetRetired()
		aliases := []string{g.GetMachine().GetName(), HomeGateway(g) + "-" + HomeGroup(g)}
		if g.GetName() != HomeGroup(g) {
			aliases = append(aliases, g.GetName(), GroupName(g))
		}
		for _, alias := range aliases {
			if alias != "" && !chosen[alias] {
				names[alias] = api.HomeName{Title: title, InCommands: isUnique && isHeld}
			}
		}
	}

	return names
}

// FindServed returns the group that is served at the standby site and has the given GATEWAY/GROUP
// at its home, or nil.
func FindServed(groups []*rpc.GroupStatus, homeName string) *rpc.GroupStatus {
	i := slices.IndexFunc(groups, func(g *rpc.GroupStatus) bool { return Served(g) && HomeName(g) == homeName })
	if i < 0 {
		return nil
	}
	return groups[i]
}
