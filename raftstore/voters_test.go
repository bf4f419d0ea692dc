package raftstore

import (
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/hashicorp/raft"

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

// A non-voter that lost its disk joins again under its old name. Its removal frees no vote, so five
// nodes still vote.
func TestReplacedNonVoterGetsNoVote(t *testing.T) {
	c := startCluster(t, 6)
	var nonVoter string
	for _, m := range c.nodes[c.leader()].raft.Members() {
		if m.Suffrage != raft.Voter {
			nonVoter = port.NodeName(m)
		}
	}

	if nonVoter == "" {
		t.Fatal("all six nodes vote")
	}

	c.stop(nonVoter)
	if err := os.RemoveAll(filepath.Join(c.dir, nonVoter)); err != nil {
		t.Fatal(err)
	}

	c.start(nonVoter)
	leader := c.nodes[c.leader()].raft
	if members, voters := len(leader.Members()), len(leader.Voters()); members != 6 || voters != 5 {
		t.Errorf("%d members and %d voters, want 6 and 5", members, voters)
	}
}
