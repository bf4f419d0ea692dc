package standby

import (
	"context"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/internal/apierr"
	"github.com/weirstor/weir/appliance/internal/cluster"
	"github.com/weirstor/weir/replicate/rpc"
)

// DiskCandidates implements admin.Disks.
func (s *DiskManager) DiskCandidates(ctx context.Context) (out []api.DiskCandidate, _ error) {
	c, err := s.cluster.Up()
	if err != nil {
		return nil, err
	}
	if err := c.CheckReachable(ctx); err != nil {
		return nil, err
	}

	ctx, cancel := context.WithTimeout(ctx, cluster.CallTimeout)
	defer cancel()

	reply, err := c.Calls.Disks(ctx, &rpc.DisksRequest{Candidates: true})
	for _, m := range reply.GetCandidates() {
		out = append(out, api.DiskCandidate{
			ID:    m.GetNode() + ":" + m.GetPlace(),
			Node:  m.GetNode(),
			Place: m.GetPlace(),
			State: api.CandidateState(m.GetState()),
			Size:  m.GetSize(),
		})
	}

	return out, apierr.FromCluster(err)
}
