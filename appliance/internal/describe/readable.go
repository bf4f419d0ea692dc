package describe

import (
	"slices"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/replicate/rpc"
)

// Unreadable returns how many of a group's newest points no node can ingest.
func Unreadable(g *rpc.GroupStatus) uint64 {
	if s := g.Obstacle(); s != nil {
		return g.GetNumber() - s.GetNumber()
	}
	return 0
}

// AtReadablePoint returns the status of a group with its newest readable point in place of the
// head. Its lag is at least the time between the two.
func AtReadablePoint(g *rpc.GroupStatus) *rpc.GroupStatus {
	if Unreadable(g) == 0 {
		return g
	}
	g = proto.CloneOf(g)
	s := g.Obstacle()
	if c := g.GetContact(); c != nil && c.LagMs != nil {
		c.LagMs = proto.Int64(max(c.GetLagMs(), (g.GetHeadTime()-s.GetTime())/1e6))
	}
	g.Head, g.HeadTime = s.GetBase(), s.GetTime()
	g.Volumes = slices.DeleteFunc(s.GetVolumes(), func(v *rpc.VolumeState) bool { return ident.IsIncoming(v.GetName()) })
	return g
}

// WithoutPartial returns the status of a group without the volumes that are in their first sync,
// and their names.
func WithoutPartial(g *rpc.GroupStatus) (_ *rpc.GroupStatus, partial []string) {
	for _, v := range g.GetVolumes() {
		if v.GetPartial() {
			partial = append(partial, v.GetName())
		}
	}
	if len(partial) > 0 {
		g = proto.CloneOf(g)
		g.Volumes = slices.DeleteFunc(g.Volumes, (*rpc.VolumeState).GetPartial)
	}
	return g, partial
}

// StalledLag returns the least lag at the given time of a group whose newest points the nodes keep
// failing to ingest, or 0 for any other group. Its gateway may still commit small points, which
// protect nothing.
func StalledLag(g *rpc.GroupStatus, at time.Time) time.Duration {
	if base := g.GetStalled().GetTime(); base != 0 {
		return max(at.Sub(time.Unix(0, base)), 0)
	}
	return 0
}

// LacksSpace reports whether the cluster has no space for further points of a group: too few of its
// replicas accept packs, or none can ingest them.
func LacksSpace(st *rpc.StatusReply, g *rpc.GroupStatus) bool {
	var full, accepting int
	for _, n := range st.GetNodes() {
		switch {
		case !slices.Contains(g.GetReplicas(), n.GetName()):
		case n.GetFull():
			full++
		case n.GetReachable():
			accepting++
		}
	}

	noQuorum := full > 0 && accepting <= len(g.GetReplicas())/2
	return noQuorum || g.GetStalled().GetFull()
}
