package raftstore

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/hashicorp/raft"
	"github.com/weirstor/weir/raftstore/meta"
	"github.com/weirstor/weir/replicate/rpc"
)

const (
	transferTimeout = 20 * time.Second // with all attempts
	transferDelay   = 200 * time.Millisecond
)

// Lead implements rpc.ClusterServer.
func (s *server) Lead(context.Context, *rpc.LeadRequest) (*rpc.LeadReply, error) {
	return &rpc.LeadReply{Leading: s.lead.ready(), Address: s.LeaderAddress()}, nil
}

// Transfer implements rpc.ClusterServer.
func (s *server) Transfer(ctx context.Context, r *rpc.TransferRequest) (*rpc.TransferReply, error) {
	if err := s.requireLeader(ctx); err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, transferTimeout)
	defer cancel()
	leader, err := s.transfer(ctx, r.GetName())
	if err != nil {
		return nil, err
	}
	s.log.Info("leadership transferred", "to", leader)
	return &rpc.TransferReply{Leader: leader}, nil
}

// transfer makes the voter called name the leader, any other when name is empty, and returns who leads then.
func (n *Node) transfer(ctx context.Context, name string) (string, error) {
	if name == n.opt.Name {
		return name, nil
	}
	for {
		to, err := n.candidate(name)
		if err != nil {
			return "", err
		}
		err = n.transfers.pass(n.raft, to)
		if leader := n.otherLeader(ctx); err == nil && leader != "" && (name == "" || leader == name) {
			return leader, nil
		}
		if n.raft.State() != raft.Leader {
			return "", n.notLeader() // somebody else leads: the caller asks there
		}
		n.log.Debug("leadership transfer", "to", name, "err", err)
		if !sleep(ctx, transferDelay) {
			return "", fmt.Errorf("%w: leadership did not pass to another node in time: %w", rpc.ErrNoQuorum, errors.Join(err, ctx.Err()))
		}
	}
}

// candidate returns the member that is to lead, any that may when the name is empty.
func (n *Node) candidate(name string) (raft.Server, error) {
	members := n.members()
	voters := n.voters()
	if len(voters) < 2 {
		return raft.Server{}, fmt.Errorf("%w: node %s is the only one that votes", rpc.ErrInUse, n.opt.Name)
	}
	if name == "" {
		return n.successor()
	}
	i := slices.IndexFunc(members, func(m raft.Server) bool { return memberName(m) == name })
	switch {
	case i < 0:
		return raft.Server{}, fmt.Errorf("%w: node %q", rpc.ErrUnknown, name)
	case members[i].Suffrage != raft.Voter:
		return raft.Server{}, fmt.Errorf("%w: node %s only follows: it has no vote and can not lead", rpc.ErrBadRequest, name)
	case n.house.silent(string(members[i].ID)):
		return raft.Server{}, fmt.Errorf("%w: node %s does not answer", rpc.ErrInUse, name)
	case !n.transfers.may(n.raft, members[i].ID):
		return raft.Server{}, fmt.Errorf("%w: node %s; take another one, or try again under another leader", errUnanswered, name)
	}
	return members[i], nil
}

// otherLeader waits until another node leads and returns its name, "" when this one goes on.
func (n *Node) otherLeader(ctx context.Context) string {
	for n.raft.State() != raft.Leader {
		if _, id := n.raft.LeaderWithID(); id != "" && string(id) != n.ID() {
			return memberName(raft.Server{ID: id})
		}
		if !sleep(ctx, 10*time.Millisecond) {
			return ""
		}
	}
	return ""
}

// Replace implements rpc.ClusterServer.
func (s *server) Replace(ctx context.Context, r *rpc.ReplaceRequest) (*rpc.ReplaceReply, error) {
	if err := s.requireLeader(ctx); err != nil {
		return nil, err
	}
	node, ok := try(s.fsm, func(st *meta.State) (meta.Node, bool) { return st.Node(r.GetName()) })
	if !ok {
		return nil, fmt.Errorf("%w: node %q", rpc.ErrUnknown, r.GetName())
	}
	s.meet(ctx) // a leader that has just begun knows nobody who answers
	if !r.GetForce() && (node.ID == s.ID() || s.house.answers(node.ID)) {
		return nil, fmt.Errorf("%w: node %s answers; stop it first, or remove it with weir cluster remove", rpc.ErrInUse, node.Name)
	}
	if !r.GetForce() {
		if err := s.spared(ctx, node.Name); err != nil {
			return nil, err
		}
	}
	if err := s.expel(node.Name); err != nil {
		return nil, err
	}
	s.log.Info("node replaced", "name", node.Name)
	return &rpc.ReplaceReply{Moving: uint64(len(s.misplaced()))}, nil
}

// misplaced lists the groups that are not yet on the nodes on which they should be.
func (n *Node) misplaced() []meta.Group {
	return view(n.fsm, func(s *meta.State) []meta.Group {
		return slices.DeleteFunc(s.Groups(), func(g meta.Group) bool {
			return len(g.Joining) == 0 && len(g.Replicas) == len(s.Ideal(g.ID))
		})
	})
}

// Placement implements rpc.ClusterServer.
func (s *server) Placement(ctx context.Context, _ *rpc.PlacementRequest) (*rpc.PlacementReply, error) {
	if err := s.consistent(ctx); err != nil {
		return nil, err
	}
	replicas, groups := try(s.fsm, func(st *meta.State) (uint32, int) { return st.Replicas(), st.GroupCount() })
	r := &rpc.PlacementReply{Replicas: replicas, Groups: uint64(groups)}
	for _, g := range s.misplaced() {
		r.Moving = append(r.Moving, &rpc.PlacementGroup{Group: g.ID.UUID[:], Name: g.Name, Replicas: g.Replicas, Joining: g.Joining})
	}
	return r, nil
}

// Autopilot implements rpc.ClusterServer.
func (s *server) Autopilot(ctx context.Context, r *rpc.AutopilotRequest) (*rpc.AutopilotReply, error) {
	if set := r.GetSet(); set != nil {
		if err := s.requireLeader(ctx); err != nil {
			return nil, err
		}
		if err := s.requireLevel(ctx, levelTokens); err != nil {
			return nil, err
		}
		cmd := &meta.SetAutopilot{Autopilot: meta.Autopilot{Cleanup: set.GetCleanup(), Grace: time.Duration(set.GetGrace()), Keep: set.GetKeep()}}
		if _, err := s.propose(cmd); err != nil {
			return nil, err
		}
	}
	if err := s.consistent(ctx); err != nil {
		return nil, err
	}
	a := view(s.fsm, (*meta.State).Autopilot)
	return &rpc.AutopilotReply{Settings: &rpc.AutopilotSettings{Cleanup: a.Cleanup, Grace: int64(a.Grace), Keep: a.Keep}}, nil
}
