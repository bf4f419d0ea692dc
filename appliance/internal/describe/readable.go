package describe

import (
	"slices"

	"google.golang.org/protobuf/proto"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/replicate/rpc"
)

// Unreadable returns how many of a group's newest points no node can ingest. It is 0 until the nodes have considered the head,
// because that may be the commit that repairs the group.
func Unreadable(g *rpc.GroupStatus) uint64 {
	if s := g.GetStuck(); s != nil && s.GetKnown() >= g.GetNumber() {
		return g.GetNumber() - min(s.GetNumber(), g.GetNumber())
	}
	return 0
}

// AtReadablePoint returns the status of a group with its newest readable point in place of the head. Its lag is at least the time
// between the two.
func AtReadablePoint(g *rpc.GroupStatus) *rpc.GroupStatus {
	if Unreadable(g) == 0 {
		return g
	}
	g = proto.CloneOf(g)
	s := g.GetStuck()
	if c := g.GetContact(); c != nil && c.LagMs != nil {
		c.LagMs = proto.Int64(max(c.GetLagMs(), (g.GetHeadTime()-s.GetTime())/1e6))
	}
	g.Head, g.HeadTime = s.GetBase(), s.GetTime()
	g.Volumes = slices.DeleteFunc(s.GetVolumes(), func(v *rpc.VolumeState) bool { return ident.IsIncoming(v.GetName()) })
	return g
}
