package raftstore

import (
	"net"
	"testing"

	"github.com/weirstor/weir/raftstore/port"
	"github.com/weirstor/weir/tests/testenv"
)

// TestAllNodesMoveAtOnce restarts all nodes at new addresses, each knowing at most one other's new
// address. They find each other, keep all points, and need no hints on the next start.
//
//weir:extra
func TestAllNodesMoveAtOnce(t *testing.T) {
	for name, told := range map[string]map[string]string{
		"in a ring":    {"n1": "n2", "n2": "n3", "n3": "n1"},
		"two know one": {"n2": "n1", "n3": "n1"},
	} {
		t.Run(name, func(t *testing.T) {
			c := startCluster(t, 3)
			g := c.gateway()
			g.mustOpen()
			g.commit("kept")

			moved := c.moveAll(told)
			for name, n := range c.nodes {
				testenv.Until(t, name+" knows where all are", func() bool { return c.allAt(n, moved) })
			}

			g.cl = c.client()
			if n := len(g.points()); n != 1 {
				t.Errorf("%d points, want 1", n)
			}

			for _, name := range []string{"n1", "n2", "n3"} {
				c.stop(name)
			}

			for _, name := range []string{"n1", "n2", "n3"} {
				opt := c.options(name)
				opt.Join = nil
				c.openWith(name, opt)
			}

			c.leader()
		})
	}
}

// moveAll restarts all nodes at new addresses. told maps a node to the node whose new address it is
// given.
func (c *testCluster) moveAll(told map[string]string) (moved map[string]string) {
	c.t.Helper()
	moved = map[string]string{}
	var hold []net.Listener // so that no node gets the address of another
	for name := range c.addrs {
		c.stop(name)
		ln, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			c.t.Fatal(err)
		}
		hold = append(hold, ln)
		moved[name] = ln.Addr().String()
	}

	for _, ln := range hold {
		if err := ln.Close(); err != nil {
			c.t.Fatal(err)
		}
	}

	c.addrs = moved

	for name := range moved {
		opt := c.options(name)
		opt.Join = nil
		if other := told[name]; other != "" {
			opt.Join = []string{moved[other]}
		}
		c.openWith(name, opt)
	}

	return moved
}

// allAt reports whether a node has the current address of every member, in Raft and in the State.
func (c *testCluster) allAt(n *Node, where map[string]string) bool {
	members := n.raft.Members()
	for _, m := range members {
		if where[port.NodeName(m)] != string(m.Address) {
			return false
		}
	}

	for _, node := range n.raft.Nodes() {
		if where[node.Name] != node.Address {
			return false
		}
	}

	return len(members) == len(where)
}
