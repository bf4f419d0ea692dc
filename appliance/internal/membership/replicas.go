package membership

import (
	"context"
	"fmt"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/replicate/rpc"
	"github.com/weirstor/weir/target/backoff"
)

// CheckReplicas warns if a node's setting replicas is not what its cluster keeps. Only a leader knows that for sure, and the start
// does not wait for one.
func (s *Membership) CheckReplicas() {
	set := s.proc.Config.Replicas
	if set == 0 || s.proc.Role == api.RoleGateway || s.proc.Role == api.RoleAll && s.cluster.LocalNode.Alone() {
		return // a weir up that is alone applies it
	}
	s.proc.Closers.Run("check of replicas", func(ctx context.Context) {
		if kept := awaitReplicas(ctx, rpc.NewClusterClient(s.cluster.Conn)); kept != 0 && kept != set {
			s.proc.Event("warning", "settings.ineffective", fmt.Sprintf("replicas: %d has no effect: this cluster was begun with %d, "+
				"and keeps that number; remove the setting, or write replicas: %[2]d", set, kept))
		}
	})
}

// awaitReplicas returns the cluster's replication factor, or 0 when ctx ends first.
func awaitReplicas(ctx context.Context, calls rpc.ClusterClient) int {
	for {
		if r, err := calls.Placement(ctx, &rpc.PlacementRequest{}); err == nil && r.GetReplicas() != 0 {
			return int(r.GetReplicas())
		}
		if backoff.Sleep(ctx, time.Second) != nil {
			return 0
		}
	}
}
