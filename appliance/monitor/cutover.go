package monitor

import (
	"github.com/weirstor/weir/appliance/internal/describe"
	"github.com/weirstor/weir/appliance/monitor/judge"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/replicate/rpc"
)

// claimCutover names this node as the destination of a group's cutover, if it has handed out a disk
// at the group's newest point. The cluster does not record the node of every cutover.
func (s *Overview) claimCutover(f judge.Facts) {
	e, node := f.Group.Elsewhere, s.cluster.LocalNode
	if e == nil || e.Node != "" || e.Handover || node == nil {
		return
	}

	for _, v := range f.Cluster.GetVolumes() {
		id, _ := rpc.ToUUID(v.GetVolume()) // the cluster's IDs are valid
		left, err := node.LeftDisk(ident.VolumeID{UUID: id})
		if err == nil && left.Place != "" && describe.Point(left.Point) == describe.RPCPoint(f.Cluster.GetHead()) {
			e.Node = node.Name()
			return
		}
	}
}
