package machineservice

import (
	"context"
	"slices"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/internal/describe"
	"github.com/weirstor/weir/appliance/monitor/judge"
	"github.com/weirstor/weir/replicate/rpc"
)

// suspectAt lists the suspect points of a group, as of one of its points.
type suspectAt struct {
	point uint64
	spans []api.SuspectPoints
}

// readSuspect caches the suspect points of the machines that have a new point, because the
// cluster's status does not have them.
func (s *Service) readSuspect(ctx context.Context) {
	st, _, _ := s.cluster.Latest()
	old, next := *s.suspect.Load(), map[string]suspectAt{}
	for _, g := range st.GetGroups() {
		id := describe.UUID(g.GetGroup())
		if next[id] = old[id]; g.GetMachine().GetKind() == "" || old[id].point == g.GetNumber() {
			continue
		}
		if spans, err := s.cluster.ReadSuspectPoints(ctx, g.GetGroup()); err == nil { // otherwise the next pass tries again
			next[id] = suspectAt{g.GetNumber(), spans}
		}
	}

	s.suspect.Store(&next)
}

// ClusterFacts returns the facts about the groups in a status of the cluster. It makes no network
// call.
func (s *Service) ClusterFacts(st *rpc.StatusReply, disks []*rpc.DiskStatus, plans []api.PlanSummary) []judge.Facts {
	all, suspect := judge.AllFromCluster(st, disks, s.proc.Clock.Now()), *s.suspect.Load()
	for i := range all {
		all[i].Plans, all[i].Suspect = plans, suspect[all[i].Group.ID].spans

		if node := s.cluster.LocalNode; node != nil {
			g := all[i].Cluster
			all[i].HomeRevoked = node.IsRevoked(describe.HomeGateway(g))

			// The original of a protected machine that is at home may be on any computer, unless
			// it has moved onto the disks of a node.
			hasOriginal := g.GetMachine().GetKind() != "" && !describe.Away(g) &&
				!slices.ContainsFunc(g.GetMachine().GetHome().GetDisks(), func(d *rpc.MachineDisk) bool { return d.GetNode() != "" })
			all[i].OneComputer = !hasOriginal && describe.OneComputer(st, g, all[i].Disks) && node.BucketUse() == nil
		}
	}
	return all
}
