package nodehealth

import (
	"cmp"
	"slices"
	"strings"

	"github.com/dustin/go-humanize"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/replicate/rpc"
	"github.com/weirstor/weir/target/shell"
)

// largestListed is the number of groups that SpaceAction names.
const largestListed = 3

// SpaceAction returns the advice for a node that is short of space. The status of a gateway has the
// sizes of only its own groups.
func SpaceAction(st *rpc.StatusReply, node string) string {
	action := "free space on " + node + ", or enlarge its disk"
	groups := slices.DeleteFunc(slices.Clone(st.GetGroups()), func(g *rpc.GroupStatus) bool {
		return g.GetHeldBytes() == 0 || !slices.Contains(g.GetReplicas(), node)
	})
	if len(groups) == 0 {
		return action
	}

	slices.SortStableFunc(groups, func(a, b *rpc.GroupStatus) int { return cmp.Compare(b.GetHeldBytes(), a.GetHeldBytes()) })
	noun := "machine"
	var sizes []string
	for _, g := range groups[:min(len(groups), largestListed)] {
		sizes = append(sizes, homeName(g)+" ("+humanize.IBytes(g.GetHeldBytes())+")")
		if g.GetMachine().GetKind() == "" {
			noun = "group"
		}
	}

	return api.Steps(action+"; the largest "+noun+"s known here are "+strings.Join(sizes, ", "),
		api.Step("to keep only one recovery point per day of a "+noun+", run as root on a provider node",
			"weir snapshot thin "+shell.Word(groups[0].GetGatewayName()+"/"+groups[0].GetName())))
}

// homeName returns GATEWAY/GROUP for the home of a group that is served at the standby site, and for
// the present gateway of any other.
func homeName(g *rpc.GroupStatus) string {
	home := g.GetMachine().GetHome()
	if g.GetMachine().GetLive().GetGateway() != "" && home.GetGroup() != "" {
		return home.GetGateway() + "/" + home.GetGroup()
	}
	return g.GetGatewayName() + "/" + g.GetName()
}
