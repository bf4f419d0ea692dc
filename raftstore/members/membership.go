package members

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"time"

	"github.com/hashicorp/raft"

	"github.com/weirstor/weir/raftstore/consensus"
	"github.com/weirstor/weir/raftstore/meta"
	"github.com/weirstor/weir/raftstore/port"
	"github.com/weirstor/weir/replicate/rpc"
	"github.com/weirstor/weir/target/backoff"
)

// votersMax is the maximum number of voters. Further members are non-voters.
const votersMax = 5

// joinTimeout limits one attempt to join. The next attempt may know better addresses.
const joinTimeout = 10 * time.Second

// Membership adds and removes members, chooses the voters, and transfers leadership. It is the only
// code that changes Raft's configuration. A node moves through these states:
//
//	non-member -Admit-> non-voter <-adjustVoters-> voter -RemoveMember-> removed
type Membership struct {
	ctx       context.Context // canceled when the node closes
	opt       *Options
	raft      *consensus.Server
	reports   *Reports
	levels    *Levels
	registrar *registrar
	log       *slog.Logger

	transfers transfers // leadership transfers
}

// JoinOrAnnounce brings a node that has just started into the cluster. A sole voter elects itself
// at once, a new node asks to join, and a node whose address has changed reports the new one.
func (ms *Membership) JoinOrAnnounce() {
	members := ms.raft.Members()
	self := slices.IndexFunc(members, func(s raft.Server) bool { return s.ID == raft.ServerID(ms.raft.ID()) })
	if self >= 0 && len(members) == 1 {
		ms.raft.ElectSelf()
		return
	}

	if self >= 0 && members[self].Address == raft.ServerAddress(ms.raft.Address()) {
		return
	}

	targets := slices.Clone(ms.opt.Join)
	for i, m := range members {
		if i != self {
			targets = append(targets, string(m.Address))
		}
	}

	if self < 0 && (len(members) > 0 || len(ms.opt.Join) == 0) {
		return // removed, or waiting to be made a member
	}

	ms.join(targets)
}

// join asks the members at targets to admit this node, and retries until they do.
func (ms *Membership) join(targets []string) {
	c, err := rpc.Dial(rpc.ClientOptions{Addresses: targets, TLS: ms.opt.TLS})
	if err != nil {
		ms.log.Error("cannot join the cluster", "err", err)
		return
	}
	defer func() { _ = c.Close() }() // the calls have finished

	for ms.ctx.Err() == nil {
		for _, a := range ms.raft.ReportedAddresses() {
			c.AddFallback(a)
		}

		ctx, cancel := context.WithTimeout(ms.ctx, joinTimeout)
		_, err := rpc.NewProviderClient(c).Join(ctx, &rpc.JoinRequest{
			Level:   Level,
			Id:      ms.raft.ID(),
			Name:    ms.raft.Name(),
			Address: ms.raft.Address(),
		})

		cancel()
		if err == nil {
			ms.log.Info("joined the cluster", "through", targets)
			return
		}

		ms.log.Warn("cannot join the cluster; retrying", "through", targets, "err", err)
		if backoff.Sleep(ms.ctx, time.Second) != nil {
			return
		}
	}
}

// Admit adds a node, or updates its address, in both Raft and the State. A member with the same
// name but another ID has lost its disk and is removed first. If the State would reject the node,
// nothing changes.
func (ms *Membership) Admit(node meta.Node) error {
	if err := consensus.View(ms.raft, func(s *meta.State) error { return s.CheckMember(node) }); err != nil {
		return err
	}

	members := ms.raft.Members()
	voters := 0
	for _, m := range members {
		if port.NodeName(m) == node.Name && m.ID != raft.ServerID(node.ID) {
			if err := ms.raft.Core().RemoveServer(m.ID, 0, consensus.ProposeTimeout).Error(); err != nil {
				return fmt.Errorf("%w: removing member %s: %w", rpc.ErrNoQuorum, m.ID, err)
			}
			continue
		}
		if m.Suffrage == raft.Voter {
			voters++
		}
	}

	if err := ms.admitToRaft(node, members, voters); err != nil {
		return err
	}

	known, ok := consensus.Try(ms.raft, func(s *meta.State) (meta.Node, bool) { return s.Members.Named(node.Name) })
	if ok && known == node {
		return nil
	}

	_, err := ms.raft.Propose(&meta.SetNode{Node: node})
	return err
}

func (ms *Membership) admitToRaft(node meta.Node, members []raft.Server, voters int) error {
	id, addr := raft.ServerID(node.ID), raft.ServerAddress(node.Address)
	for _, m := range members {
		if m.ID == id && m.Address == addr {
			return nil
		}
	}

	i := slices.IndexFunc(members, func(m raft.Server) bool { return m.ID == id })
	add := ms.raft.Core().AddNonvoter
	if i >= 0 && members[i].Suffrage == raft.Voter || voters < votersMax {
		add = ms.raft.Core().AddVoter
	}

	resume := func() {}
	if i >= 0 && node.ID != ms.raft.ID() {
		resume = ms.raft.PauseTraffic(node)
	}

	f := add(id, addr, 0, consensus.ProposeTimeout)
	resume()
	if err := f.Error(); err != nil {
		return fmt.Errorf("%w: admitting %s: %w", rpc.ErrNoQuorum, node.ID, err)
	}
	return nil
}

// RemoveMember removes a node from the cluster and invalidates its certificate. After a failure,
// calling it again completes the removal.
func (ms *Membership) RemoveMember(name string) error {
	if name == ms.raft.Name() {
		if len(ms.raft.Voters()) == 1 {
			return fmt.Errorf("%w: node %s is the only voter of its cluster; add another node before you remove it", rpc.ErrInUse, name)
		}
		ms.TryTransferLeadership()
		return ms.raft.NotLeader() // the caller retries at the next leader
	}

	found := false
	if _, ok := consensus.Try(ms.raft, func(s *meta.State) (meta.Node, bool) { return s.Members.Named(name) }); ok {
		found = true
		if _, err := ms.raft.Propose(&meta.RemoveNode{Name: name}); err != nil {
			return err
		}
	}

	for _, m := range ms.raft.Members() {
		if port.NodeName(m) != name {
			continue
		}
		found = true
		if err := ms.registrar.removed(name); err != nil {
			return err
		}
		if err := ms.raft.Core().RemoveServer(m.ID, 0, consensus.ProposeTimeout).Error(); err != nil {
			return fmt.Errorf("%w: removing %s: %w", rpc.ErrNoQuorum, m.ID, err)
		}
	}

	if !found {
		return fmt.Errorf("%w: node %q", rpc.ErrUnknown, name)
	}
	return nil
}

// InitCluster initializes the cluster if necessary, and registers this node at its current address.
// A newly elected leader calls it.
func (ms *Membership) InitCluster() error {
	founded := consensus.View(ms.raft, func(s *meta.State) bool { return !s.Cluster().IsZero() })
	if !founded {
		_, err := ms.raft.Propose(&meta.Init{
			Cluster:  ms.raft.Cluster(),
			Replicas: uint32(ms.opt.ReplicationFactor),
			KeepLast: uint32(ms.opt.KeepLast),
		})
		if err != nil && !errors.Is(err, rpc.ErrExists) {
			return fmt.Errorf("founding the cluster: %w", err)
		}
	}

	if err := ms.Admit(meta.Node{Name: ms.raft.Name(), ID: ms.raft.ID(), Address: ms.raft.Address()}); err != nil {
		return err
	}
	if len(ms.raft.Nodes()) > 1 {
		return nil // the others have to report first
	}
	if err := ms.levels.upgrade(automaticLevel); err != nil {
		return err
	}

	// An old cluster continues without a minimum. That is stored as a choice, because the leaf key
	// will hide the cluster's age.
	if ms.opt.WasPrivate && consensus.View(ms.raft, (*meta.State).PredatesMinimum) {
		_, err := ms.raft.Propose(&meta.SetMinimumRetention{})
		return err
	}

	// The leader serves no gateway before this returns, so no group is ever without the minimum.
	isDue := consensus.View(ms.raft, func(s *meta.State) bool { return s.AwaitsMinimum(ms.opt.WasPrivate) })
	if ms.opt.MinimumDays == 0 || !isDue {
		return nil
	}
	_, err := ms.raft.Propose(&meta.SetMinimumRetention{Days: ms.opt.MinimumDays})
	return err
}

// Maintain runs one round of the leader's membership housekeeping: it collects reports, adjusts the
// voters, updates the roster, removes dead members, raises the feature level and creates the leaf key.
func (ms *Membership) Maintain(ctx context.Context) {
	ms.reports.Collect(ctx)
	votersErr := ms.adjustVoters()
	registrarErr := ms.registrar.maintain(ctx)
	cleanupErr := ms.CleanUp()
	if err := errors.Join(votersErr, registrarErr, cleanupErr); err != nil {
		ms.log.Info("cannot update the cluster's membership", "err", err)
	}
	if err := ms.levels.upgrade(automaticLevel); err != nil {
		ms.log.Debug("cannot raise the cluster's metadata level", "err", err)
	}
	if err := ms.levels.maintainLeafKey(); err != nil {
		ms.log.Info("cannot create the cluster's leaf key", "err", err)
	}
}
