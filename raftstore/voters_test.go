package raftstore

import (
	"testing"
	"time"

	"github.com/weirstor/weir/raftstore/port"
	"github.com/weirstor/weir/tests/testenv"
)

// TestVotePassesOn runs six nodes: five vote, and the sixth does once one of them is gone.
func TestVotePassesOn(t *testing.T) {
	c := newTestCluster(t)
	c.voterGoneAfter = time.Millisecond
	c.startNodes(6)
	voters := func() map[string]bool {
		m := map[string]bool{}
		for _, v := range c.nodes[c.leader()].raft.Voters() {
			m[port.NodeName(v)] = true
		}
		return m
	}
	five := voters()
	if len(five) != 5 {
		t.Fatalf("voters are %v, want five", five)
	}
	leader, gone := c.leader(), ""
	for name := range five {
		if name != leader {
			gone = name
		}
	}
	c.stop(gone)
	testenv.Until(t, "the sixth node votes", func() bool { v := voters(); return len(v) == 5 && !v[gone] })
	g := c.gateway()
	g.mustOpen()
	g.commit("")
	c.start(gone)
	testenv.Until(t, "the node that came back follows", func() bool { return c.nodes[gone].LeaderAddress() != "" })
}
