package members

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/hashicorp/raft"

	"github.com/weirstor/weir/raftstore/consensus"
	"github.com/weirstor/weir/raftstore/meta"
	"github.com/weirstor/weir/raftstore/port"
	"github.com/weirstor/weir/replicate/rpc"
	"github.com/weirstor/weir/target/shell"
)

// Join implements rpc.ProviderServer.
func (ms *Membership) Join(ctx context.Context, r *rpc.JoinRequest) (*rpc.JoinReply, error) {
	node := meta.Node{Name: r.GetName(), ID: r.GetId(), Address: r.GetAddress()}
	if id := port.Caller(ctx); id.Name != node.Name {
		return nil, fmt.Errorf("%w: node %s asks to join as %q", rpc.ErrBadRequest, id.Name, node.Name)
	}

	for _, t := range []string{node.Name, node.ID, node.Address} {
		if err := meta.CheckText("field of a node", t); err != nil {
			return nil, err
		}
	}

	if port.NodeName(raft.Server{ID: raft.ServerID(node.ID)}) != node.Name || node.Address == "" {
		return nil, fmt.Errorf("%w: node %q with ID %q at %q", rpc.ErrBadRequest, node.Name, node.ID, node.Address)
	}
	if err := ms.raft.RequireLeader(ctx); err != nil {
		return nil, err
	}
	if need := consensus.View(ms.raft, (*meta.State).Level); r.GetLevel() < need { // it would count toward the majority but could not apply the log
		return nil, fmt.Errorf("%w: node %s asks to join, but does not support metadata level %d", rpc.ErrTooOld, node.Name, need)
	}
	if err := ms.registrar.Replacing(ctx, node, port.Caller(ctx).Key); err != nil {
		return nil, err
	}
	if err := ms.Admit(node); err != nil {
		return nil, err
	}
	if err := ms.registrar.joining(ctx, port.Caller(ctx).Key); err != nil {
		return nil, err
	}

	ms.log.Info("node admitted", "name", node.Name, "id", node.ID, "address", node.Address)
	cluster := ms.raft.Cluster()
	return &rpc.JoinReply{Cluster: cluster.UUID[:]}, nil
}

// Remove implements rpc.ProviderServer.
func (ms *Membership) Remove(ctx context.Context, r *rpc.RemoveRequest) (*rpc.RemoveReply, error) {
	if err := ms.raft.RequireLeader(ctx); err != nil {
		return nil, err
	}

	if !r.GetForce() {
		if err := ms.awaitRemovable(ctx, r.GetName()); err != nil {
			return nil, err
		}
	}

	if err := ms.RemoveMember(r.GetName()); err != nil {
		return nil, err
	}

	ms.log.Info("node removed", "name", r.GetName())
	return &rpc.RemoveReply{}, nil
}

// Lead implements rpc.ClusterServer.
func (ms *Membership) Lead(context.Context, *rpc.LeadRequest) (*rpc.LeadReply, error) {
	return &rpc.LeadReply{Leading: ms.raft.Leading(), Address: ms.raft.LeaderAddress()}, nil
}

// Replace implements rpc.ClusterServer.
func (ms *Membership) Replace(ctx context.Context, r *rpc.ReplaceRequest) (*rpc.ReplaceReply, error) {
	if err := ms.raft.RequireLeader(ctx); err != nil {
		return nil, err
	}

	node, ok := consensus.Try(ms.raft, func(st *meta.State) (meta.Node, bool) { return st.Members.Named(r.GetName()) })
	if !ok {
		return nil, fmt.Errorf("%w: node %q", rpc.ErrUnknown, r.GetName())
	}

	ms.reports.Collect(ctx) // ask now, as the cluster's status does: the node may have died since its last report
	if !r.GetForce() && (node.ID == ms.raft.ID() || ms.reports.IsReachable(node.ID)) {
		return nil, fmt.Errorf("%w: node %s is online; stop it first; %s", rpc.ErrInUse, node.Name,
			shell.Step("or, to remove it, run", "weir cluster remove NAME"))
	}

	if !r.GetForce() {
		if err := ms.awaitRemovable(ctx, node.Name); err != nil {
			return nil, err
		}
	}

	// Count first, because a small group may have finished moving by the time RemoveMember returns.
	moving := consensus.View(ms.raft, func(st *meta.State) uint64 { return groupsToCopy(st, node.Name) })
	if err := ms.RemoveMember(node.Name); err != nil {
		return nil, err
	}

	ms.log.Info("node replaced", "name", node.Name)
	return &rpc.ReplaceReply{Moving: moving}, nil
}

// groupsToCopy counts the groups that other nodes must copy if the member called name leaves.
func groupsToCopy(s *meta.State, name string) (groups uint64) {
	if len(s.Members.All()) <= int(s.Members.Replicas()) {
		return 0 // the other nodes already have all groups
	}
	for _, g := range s.Groups() {
		if g.Points > 0 && slices.Contains(s.Members.IdealPlacement(g.ID), name) {
			groups++
		}
	}
	return groups
}

// Moving returns the groups that have not yet reached their intended placement.
func (ms *Membership) Moving() []meta.Group {
	return consensus.View(ms.raft, func(s *meta.State) []meta.Group {
		return slices.DeleteFunc(s.Groups(), func(g meta.Group) bool {
			return len(g.Joining) == 0 && len(g.Replicas) == len(s.Members.IdealPlacement(g.ID))
		})
	})
}

// Placement implements rpc.ClusterServer.
func (ms *Membership) Placement(ctx context.Context, _ *rpc.PlacementRequest) (*rpc.PlacementReply, error) {
	if err := ms.raft.Consistent(ctx); err != nil {
		return nil, err
	}

	replicas, groups := consensus.Try(ms.raft, func(st *meta.State) (uint32, int) { return st.Members.Replicas(), st.GroupCount() })
	r := &rpc.PlacementReply{Replicas: replicas, Groups: uint64(groups)}
	for _, g := range ms.Moving() {
		r.Moving = append(r.Moving, &rpc.PlacementGroup{
			Group:    g.ID.UUID[:],
			Name:     g.Name,
			Replicas: g.Replicas,
			Joining:  g.Joining,
		})
	}

	return r, nil
}

// Autopilot implements rpc.ClusterServer.
func (ms *Membership) Autopilot(ctx context.Context, r *rpc.AutopilotRequest) (*rpc.AutopilotReply, error) {
	if set := r.GetSet(); set != nil {
		if err := ms.raft.RequireLeader(ctx); err != nil {
			return nil, err
		}

		cmd := &meta.SetAutopilot{Autopilot: meta.Autopilot{
			Cleanup: set.GetCleanup(),
			Grace:   time.Duration(set.GetGrace()),
			Keep:    set.GetKeep(),
		}}

		if _, err := ms.raft.Propose(cmd); err != nil {
			return nil, err
		}
	}

	if err := ms.raft.Consistent(ctx); err != nil {
		return nil, err
	}

	a := consensus.View(ms.raft, func(st *meta.State) meta.Autopilot { return st.Members.Autopilot() })
	return &rpc.AutopilotReply{Settings: &rpc.AutopilotSettings{
		Cleanup: a.Cleanup,
		Grace:   int64(a.Grace),
		Keep:    a.Keep,
	}}, nil
}

// ApplyReplicationFactor sets the cluster's replication factor to Options.ReplicationFactor. It is
// meant for a single-node cluster, so that one that was created with a single replica can grow. The
// change is committed on return.
func (ms *Membership) ApplyReplicationFactor(ctx context.Context) error {
	if err := ms.raft.RequireLeader(ctx); err != nil {
		return err
	}
	want := uint32(ms.opt.ReplicationFactor)
	if consensus.View(ms.raft, func(st *meta.State) uint32 { return st.Members.Replicas() }) == want {
		return nil
	}
	_, err := ms.raft.Propose(&meta.SetReplicas{Replicas: want})
	return err
}
