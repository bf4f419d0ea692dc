package raftstore

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/raftstore/consensus"
	"github.com/weirstor/weir/raftstore/meta"
	"github.com/weirstor/weir/replicate/rpc"
	"github.com/weirstor/weir/tests/testenv"
)

// TestTransfer transfers leadership to a named node and to any node, while a gateway commits.
func TestTransfer(t *testing.T) {
	c := startCluster(t, 3)
	g := c.gateway()
	g.mustOpen()
	g.commit("")

	calls := rpc.NewClusterClient(c.client())
	to := ""
	testenv.Until(t, "the lead passes", func() bool {
		to = c.follower()
		r, err := calls.Transfer(t.Context(), &rpc.TransferRequest{Name: to})
		if err != nil && strings.Contains(err.Error(), "it did not respond to the leadership transfer") {
			return false // on a busy machine Raft timed out; try another node
		}
		if err != nil || r.GetLeader() != to {
			t.Fatalf("transfer to %s: %v, %v", to, r.GetLeader(), err)
		}
		return true
	})

	if r, err := calls.Transfer(t.Context(), &rpc.TransferRequest{Name: to}); err != nil || r.GetLeader() != to {
		t.Fatalf("transfer to %s, which leads: %v, %v", to, r.GetLeader(), err)
	}

	g.commit("")
	r, err := calls.Transfer(t.Context(), &rpc.TransferRequest{})
	if err != nil || r.GetLeader() == to {
		t.Errorf("transfer to any other: %v, %v", r.GetLeader(), err)
	}

	g.commit("")
	_, err = calls.Transfer(t.Context(), &rpc.TransferRequest{Name: "n9"})
	wantErr(t, err, rpc.ErrUnknown)
	dead := c.follower()
	leader := c.leader()
	c.stop(dead)
	testenv.Until(t, "the leader notices", func() bool { return c.nodes[leader].members.Reports.IsUnreachable(c.idOf(dead)) })
	_, err = calls.Transfer(t.Context(), &rpc.TransferRequest{Name: dead})
	wantErr(t, err, rpc.ErrInUse)

	sole := startCluster(t, 1)
	_, err = rpc.NewClusterClient(sole.client()).Transfer(t.Context(), &rpc.TransferRequest{})
	wantErr(t, err, rpc.ErrInUse)
}

// idOf returns the server ID of a node, running or not.
func (c *testCluster) idOf(name string) string {
	c.t.Helper()
	node, _ := consensus.Try(c.nodes[c.leader()].raft, func(s *meta.State) (meta.Node, bool) { return s.Members.Named(name) })
	return node.ID
}

// TestReplace removes a dead node out of four with one call, and its groups move with their content
// to the fourth node. A machine with the same name and an empty disk then joins and receives groups
// again.
func TestReplace(t *testing.T) {
	c := startRealCluster(t, 4)
	w := newWriter(t, c.gateway(), 4<<20, testenv.Seed(t))
	w.mustOpen()
	w.epoch("")
	calls := c.operatorCalls()
	before, _ := c.replicas(w.group)
	leader := c.leader()
	dead := before[slices.IndexFunc(before, func(n string) bool { return n != leader })]
	testenv.Until(t, "the leader knows who answers", func() bool { return c.nodes[leader].members.Reports.IsReachable(c.nodes[dead].ID()) })
	_, err := calls.Replace(w.ctx(), &rpc.ReplaceRequest{Name: dead})
	wantErr(t, err, rpc.ErrInUse)
	c.stop(dead)
	delete(c.addrs, dead)

	r, err := calls.Replace(w.ctx(), &rpc.ReplaceRequest{Name: dead}) // before the leader's next periodic report
	if err != nil || r.GetMoving() != 1 {
		t.Fatalf("replace: %v, %v", r, err)
	}

	head := w.epoch("")
	c.balanced()
	now, _ := c.replicas(w.group)
	if len(now) != 3 || slices.Contains(now, dead) {
		t.Errorf("the group is on %v", now)
	}

	w.sameEverywhere(c, head)
	_, err = calls.Replace(w.ctx(), &rpc.ReplaceRequest{Name: dead})
	wantErr(t, err, rpc.ErrUnknown)
	opt := c.options(dead)
	opt.DataDir = t.TempDir()
	c.openWith(dead, opt)

	testenv.Until(t, "the group is on the new machine", func() bool {
		now, joining := c.replicas(w.group)
		return len(joining) == 0 && slices.Equal(now, before)
	})

	w.sameOn(c, w.epoch(""), before...) // the fourth node leaves the group, so it may or may not ingest more
}

// balanced waits until all groups are on the nodes on which they should be.
func (c *testCluster) balanced() {
	c.t.Helper()
	testenv.Until(c.t, "all groups are in place", func() bool { return len(c.nodes[c.leader()].members.Membership.Moving()) == 0 })
}

// placement returns the replicas of all groups.
func (c *testCluster) placement() map[ident.GroupID][]string {
	out := map[ident.GroupID][]string{}
	for _, g := range consensus.View(c.nodes[c.leader()].raft, (*meta.State).Groups) {
		out[g.ID] = slices.Sorted(slices.Values(g.Replicas))
	}
	return out
}

// TestRebalance adds a fifth node to four that hold sixteen groups, and removes another. Only
// groups that the new node wins or the removed node had are moved, and only that replica changes.
//
//weir:extra
func TestRebalance(t *testing.T) {
	c := startRealCluster(t, 4)
	const groups = 16
	for range groups {
		w := newWriter(t, c.gateway(), 1<<20, testenv.Seed(t))
		w.mustOpen()
		w.epoch("")
	}

	c.balanced()
	before := c.placement()
	c.start("n5")
	c.balanced()

	after := c.placement()
	moved := 0
	for id, old := range before {
		now := after[id]
		ideal := consensus.View(c.nodes[c.leader()].raft, func(s *meta.State) []string { return s.Members.IdealPlacement(id) })
		if slices.Contains(ideal, "n5") == slices.Equal(old, now) {
			t.Errorf("group on %v, was on %v, should be on %v", now, old, ideal)
		}
		if slices.Equal(old, now) {
			continue
		}

		moved++
		stays := slices.DeleteFunc(slices.Clone(now), func(n string) bool { return n == "n5" })
		if len(stays) != 2 || slices.ContainsFunc(stays, func(n string) bool { return !slices.Contains(old, n) }) {
			t.Errorf("group moved from %v to %v", old, now)
		}
	}

	t.Logf("%d of %d groups moved to the fifth node", moved, groups)

	gone := c.follower()
	if _, err := rpc.NewProviderClient(c.operator()).Remove(t.Context(), &rpc.RemoveRequest{Name: gone}); err != nil {
		t.Fatal(err)
	}

	c.stop(gone)
	delete(c.addrs, gone)
	c.balanced()

	for id, now := range c.placement() {
		was := after[id]
		if !slices.Contains(was, gone) && !slices.Equal(was, now) {
			t.Errorf("a group that %s did not hold moved from %v to %v", gone, was, now)
		}
		if kept := slices.DeleteFunc(slices.Clone(was), func(n string) bool { return n == gone }); slices.ContainsFunc(kept, func(n string) bool { return !slices.Contains(now, n) }) {
			t.Errorf("a group left more than %s: %v, was on %v", gone, now, was)
		}
	}
}

// With the autopilot enabled, the leader removes a node that has been unreachable for the grace
// period. The test skips that period.
func TestAutopilot(t *testing.T) {
	c := startCluster(t, 4)
	g := c.gateway()
	g.mustOpen()
	g.commit("")
	ctx := t.Context()
	op := c.operatorCalls()
	_, err := op.Autopilot(ctx, &rpc.AutopilotRequest{Set: &rpc.AutopilotSettings{Cleanup: true, Grace: int64(time.Second)}})
	wantErr(t, err, rpc.ErrBadRequest)
	_, err = rpc.NewClusterClient(c.client()).Autopilot(ctx, &rpc.AutopilotRequest{Set: &rpc.AutopilotSettings{}})
	wantErr(t, err, rpc.ErrBadRequest)
	dead, leader := c.follower(), c.leader()
	id := c.nodes[dead].ID()
	c.stop(dead)
	delete(c.addrs, dead)

	set := &rpc.AutopilotSettings{Cleanup: true, Grace: int64(meta.GraceMin)}
	r, err := op.Autopilot(ctx, &rpc.AutopilotRequest{Set: set})
	if err != nil || !r.GetSettings().GetCleanup() || r.GetSettings().GetKeep() != 3 {
		t.Fatalf("settings %v, %v", r.GetSettings(), err)
	}

	n := c.nodes[leader]
	testenv.Until(t, "the dead node is removed", func() bool {
		c.ahead.Add(int64(2 * meta.GraceMin))
		_, known := consensus.Try(n.raft, func(s *meta.State) (meta.Node, bool) { return s.Members.Named(dead) })
		return !known
	})

	c.balanced()
	g.commit("")
	second := c.follower()
	id = c.nodes[second].ID()
	c.stop(second)
	testenv.Until(t, "the leader notices", func() bool { return !n.members.Reports.IsReachable(id) })
	c.ahead.Add(int64(2 * meta.GraceMin))

	if err := n.members.Membership.CleanUp(); err != nil {
		t.Error(err)
	}
	if _, known := consensus.Try(n.raft, func(s *meta.State) (meta.Node, bool) { return s.Members.Named(second) }); !known {
		t.Error("with two nodes left the third was removed")
	}
}

// operatorCalls returns a client with an operator's certificate.
func (c *testCluster) operatorCalls() rpc.ClusterClient {
	c.t.Helper()
	return rpc.NewClusterClient(c.operator())
}

// A leader that has not polled any node yet still refuses to replace a reachable one.
func TestReplaceUnasked(t *testing.T) {
	c := startCluster(t, 3)
	n, alive := c.nodes[c.leader()], c.follower()
	n.members.Reports.Replace(nil, nil)
	_, err := c.operatorCalls().Replace(t.Context(), &rpc.ReplaceRequest{Name: alive})
	wantErr(t, err, rpc.ErrInUse)
}
