package raftstore

import (
	"fmt"
	"slices"
	"sync"
	"testing"

	"github.com/weirstor/weir/raftstore/consensus"
	"github.com/weirstor/weir/raftstore/internal/store"
	"github.com/weirstor/weir/raftstore/meta"
	"github.com/weirstor/weir/raftstore/replica"
	"github.com/weirstor/weir/replicate/rpc"
	"github.com/weirstor/weir/tests/testenv"
)

// stalled is a node's content store that ingests nothing while it is stopped.
type stalled struct {
	store.Copies
	mu      sync.Mutex
	stopped bool
	waiting []replica.Entry
}

func (s *stalled) Advance(e replica.Entry) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.stopped {
		s.waiting = append(s.waiting, e)
		return
	}
	s.Copies.Advance(e)
}

func (s *stalled) stop(yes bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.stopped = yes; yes {
		return
	}
	for _, e := range s.waiting {
		s.Copies.Advance(e)
	}
	s.waiting = nil
}

// startStalling starts nodes whose ingestion can be stopped.
func startStalling(t *testing.T, nodes int) (*testCluster, map[string]*stalled) {
	t.Helper()
	c, contents := newTestCluster(t), make(map[string]*stalled)
	for i := range nodes {
		name := fmt.Sprintf("n%d", i+1)
		opt := c.options(name)
		opt.copies = func(n *Node) (store.Copies, error) {
			fake, err := c.openFakeCopies(n)
			contents[name] = &stalled{Copies: fake}
			return contents[name], err
		}
		if err := c.openWith(name, opt).WaitReady(t.Context()); err != nil {
			t.Fatal(err)
		}
	}

	return c, contents
}

// TestAutopilotLastCopy stops the only node that has ingested the newest point. It may come back,
// so the autopilot keeps it as a member until another node has its data.
func TestAutopilotLastCopy(t *testing.T) {
	c, contents := startStalling(t, 5)
	g := c.gateway()
	g.mustOpen()
	g.commit("")
	c.balanced()

	set := &rpc.AutopilotSettings{Cleanup: true, Grace: int64(meta.GraceMin)}
	if _, err := c.operatorCalls().Autopilot(t.Context(), &rpc.AutopilotRequest{Set: set}); err != nil {
		t.Fatal(err)
	}

	replicas, _ := c.replicas(g.group)
	leader := c.leader()
	dead := replicas[slices.IndexFunc(replicas, func(n string) bool { return n != leader })]
	for name, content := range contents {
		content.stop(name != dead)
	}

	g.commit("")
	n, id := c.nodes[leader], c.nodes[dead].ID()
	c.stop(dead)
	delete(c.addrs, dead)
	testenv.Until(t, "the leader notices", func() bool { return !n.members.Reports.IsReachable(id) })

	known := func() bool {
		_, ok := consensus.Try(n.raft, func(s *meta.State) (meta.Node, bool) { return s.Members.Named(dead) })
		return ok
	}

	for range 3 {
		c.ahead.Add(int64(2 * meta.GraceMin))
		if err := n.members.Membership.CleanUp(); err != nil {
			t.Fatal(err)
		}
		if !known() {
			t.Fatalf("%s, which alone has the newest point, was removed", dead)
		}
	}

	for _, content := range contents {
		content.stop(false)
	}

	testenv.Until(t, "the dead node is removed", func() bool {
		c.ahead.Add(int64(2 * meta.GraceMin))
		return !known()
	})
}
