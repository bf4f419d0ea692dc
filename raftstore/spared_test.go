package raftstore

import (
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/raftstore/enroll"
	"github.com/weirstor/weir/raftstore/meta"
	"github.com/weirstor/weir/raftstore/port"
	"github.com/weirstor/weir/raftstore/rights"
	"github.com/weirstor/weir/replicate/rpc"
	"github.com/weirstor/weir/tests/testenv"
)

// While one of three replicas lags, removing another is refused, because too few would have the
// newest point.
func TestRemoveNeedsTheOthers(t *testing.T) {
	c, contents := startStalling(t, 3)
	g := c.gateway()
	g.mustOpen()
	g.commit("")
	c.balanced()
	leader := c.leader()
	others := slices.DeleteFunc([]string{"n1", "n2", "n3"}, func(n string) bool { return n == leader })
	goes, lags := others[0], others[1]
	contents[lags].stop(true)
	g.commit("")

	calls := rpc.NewProviderClient(c.clientAs(c.ca.Issue(rights.Operator, "op")))
	_, err := calls.Remove(t.Context(), &rpc.RemoveRequest{Name: goes})
	if !errors.Is(err, rpc.ErrInUse) || !strings.Contains(err.Error(), "point 2 of group grp is complete on 1 nodes") || !strings.Contains(err.Error(), lags+" ") {
		t.Fatalf("a member that is needed may go: %v", err)
	}

	contents[lags].stop(false)
	testenv.Until(t, "a member whose points all have may go", func() bool {
		_, err := calls.Remove(t.Context(), &rpc.RemoveRequest{Name: goes})
		return err == nil
	})
}

// With force, an operator can remove a member that has the only copy of some points.
func TestForcedRemoval(t *testing.T) {
	c, contents := startStalling(t, 3)
	g := c.gateway()
	g.mustOpen()

	goes := c.follower()
	for name, content := range contents {
		content.stop(name != goes)
	}

	g.commit("")
	calls := rpc.NewProviderClient(c.clientAs(c.ca.Issue(rights.Operator, "op")))
	if _, err := calls.Remove(t.Context(), &rpc.RemoveRequest{Name: goes, Force: true}); err != nil {
		t.Fatal(err)
	}
}

// A node with a new disk that joins at another member's address is refused, and the existing member
// with its name stays.
func TestRefusedNodePutsNobodyOut(t *testing.T) {
	c := startCluster(t, 3)
	n := c.nodes[c.leader()]
	victim := c.follower()
	before := n.raft.Members()
	other := slices.IndexFunc(before, func(m raft.Server) bool { return port.NodeName(m) != victim })
	err := n.members.Membership.Admit(meta.Node{
		Name:    victim,
		ID:      victim + "/" + ident.NewUUID().String(),
		Address: string(before[other].Address),
	})
	wantErr(t, err, rpc.ErrExists)

	if after := n.raft.Members(); !slices.Equal(before, after) {
		t.Errorf("the members were %v, and are %v", before, after)
	}
}

// A token without a name cannot be used to replace a node that is merely restarting.
func TestTokenForNobody(t *testing.T) {
	c := admitting(t, 3, "n1", "n2", "n3")
	n := c.nodes[c.leader()]
	reboots := c.follower()
	open, named := c.token("node", "", time.Minute), c.token("node", reboots, time.Minute)
	id := c.nodes[reboots].ID()
	c.stop(reboots)
	testenv.Until(t, "the leader notices", func() bool { return !n.members.Reports.IsReachable(id) })

	_, err := enroll.Enroll(t.Context(), open, reboots, c.ca.NewKey())
	if !errors.Is(err, enroll.ErrRefused) || !strings.Contains(err.Error(), "--name "+reboots) {
		t.Errorf("a machine became %s by a token for anybody: %v", reboots, err)
	}
	if _, err := enroll.Enroll(t.Context(), named, reboots, c.ca.NewKey()); err != nil {
		t.Errorf("a token for %s: %v", reboots, err)
	}
}
