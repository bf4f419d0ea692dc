package raftstore

import (
	"errors"
	"testing"

	"github.com/weirstor/weir/raftstore/internal/fault"
	"github.com/weirstor/weir/replicate/pack"
	"github.com/weirstor/weir/replicate/rpc"
	"github.com/weirstor/weir/tests/testenv"
)

// TestCommitWalk kills the leader or a follower at every step of a commit, while the gateway
// retries until it gets a response. Each commit becomes exactly one point on every node.
func TestCommitWalk(t *testing.T) {
	c := startCluster(t, 3)
	g := c.gateway()
	g.mustOpen()

	points := 0
	for _, dies := range []struct {
		leader bool
		at     fault.Step
		inline bool
	}{
		{true, fault.Received, true},
		{true, fault.Put, true},
		{true, fault.Counted, true},
		{true, fault.Counted, false},
		{true, fault.Committed, true},
		{true, fault.Committed, false},
		{true, fault.Stored, false},
		{false, fault.Stored, true},
		{false, fault.Stored, false},
	} {
		victim := c.follower()
		if dies.leader {
			victim = c.leader()
		}

		t.Logf("%s (leader %v) dies at %q, packs inline %v", victim, dies.leader, dies.at, dies.inline)
		p := randomPack(200)
		next := g.next("", p)
		died := c.arm(victim, dies.at)

		answered := make(chan error, 1)
		go func() {
			var inline []pack.Pack
			if dies.inline {
				inline = append(inline, p)
			} else if err := g.put(p); err != nil {
				answered <- err
				return
			}

			n, err := g.send(next, inline...)
			if errors.Is(err, rpc.ErrMissing) { // only the dead node and one other had the pack; a gateway would resend it
				n, err = g.send(next, p)
			}
			if err == nil && n != uint64(points+1) {
				t.Errorf("number %d, want %d", n, points+1)
			}

			answered <- err
		}()

		var err error
		select {
		case <-died: // a leader that only forwards never reaches a follower's step
			c.stop(victim)
			c.disarm()
			err = <-answered
			c.start(victim)
		case err = <-answered:
			c.disarm()
		}

		if err != nil {
			t.Fatalf("commit: %v", err)
		}

		points++
		for name, n := range c.nodes {
			testenv.Until(t, name+" has the point", func() bool { return n.store.Copies.Verified(g.group) == next.Point() })
		}

		if n := len(g.points()); n != points {
			t.Fatalf("%d points, want %d", n, points)
		}
	}
}
