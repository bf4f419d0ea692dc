package describe

import (
	"github.com/weirstor/weir/replicate/rpc"
)

// FindMachine returns the group of the machine with the given name, or nil. If a gateway has replaced the machine's group, it returns
// the one that has a protector, and otherwise the one with the newer point.
func FindMachine(groups []*rpc.GroupStatus, name string) (found *rpc.GroupStatus) {
	for _, g := range groups {
		if name != "" && g.GetMachine().GetName() == name && (found == nil || Supersedes(g, found)) {
			found = g
		}
	}
	return found
}

// Supersedes reports whether a is the more current of two groups of one machine.
func Supersedes(a, b *rpc.GroupStatus) bool {
	if copied := hasProtector(a); copied != hasProtector(b) {
		return copied
	}
	return a.GetHeadTime() > b.GetHeadTime()
}

// hasProtector reports whether the group's gateway received rounds when it last reported. The lag of a machine's copy is the age of its
// newest round, so a lag of zero means that the gateway does not know that the group is such a copy.
func hasProtector(g *rpc.GroupStatus) bool {
	c := g.GetContact()
	return g.GetMachine().GetProtector() != "" && !c.GetPolicy().GetRetired() && (c == nil || c.LagMs == nil || c.GetLagMs() > 0)
}
