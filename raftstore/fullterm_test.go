package raftstore

import (
	"errors"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/weirstor/weir/raftstore/meta"
	"github.com/weirstor/weir/replicate/rpc"
	"github.com/weirstor/weir/tests/testenv"
)

// While storing a term waits for disk space, Raft answers no call. The node still shuts down, fails
// those calls, and has done nothing in that term.
//
//weir:race
func TestCloseWhileATermWaitsForRoom(t *testing.T) {
	for _, role := range []string{"leader", "candidate"} {
		t.Run(role, func(t *testing.T) {
			c := newTestCluster(t)
			c.start("n1")

			var full, refused atomic.Bool
			opt := c.options("n2")
			opt.termFault = func() error {
				if !full.Load() {
					return nil
				}
				refused.Store(true)
				return syscall.ENOSPC
			}

			n := c.openWith("n2", opt)
			if err := n.WaitReady(t.Context()); err != nil {
				t.Fatal(err)
			}

			testenv.Until(t, "both nodes vote", func() bool { return len(n.raft.Voters()) == 2 })

			passLead := func() { // does not wait for a leader, because none can be elected once n2 cannot store a term
				for _, node := range c.nodes {
					if node.Leading() {
						node.members.Membership.TryTransferLeadership()
						return
					}
				}
			}

			testenv.Until(t, "n2 leads, or n1 does and can call it to stand", func() bool {
				if (c.leader() == "n2") == (role == "leader") {
					return true
				}
				passLead()
				return false
			})

			term := n.raft.CurrentTerm()
			full.Store(true)
			testenv.Until(t, "n2 has to write a term", func() bool { passLead(); return refused.Load() })

			var begun sync.WaitGroup
			for what, call := range map[string]func() error{
				"proposal": func() error { _, err := n.raft.Propose(&meta.NamePoint{}); return err },
				"barrier":  n.raft.Barrier,
				"transfer": func() error { return n.raft.TransferLead(raft.Server{ID: "n1"}) },
			} {
				begun.Add(1)
				n.wg.Go(func() { // Close waits for this, as for a gateway's call, before it stops Raft
					begun.Done()
					if err := call(); !errors.Is(err, raft.ErrRaftShutdown) && !errors.Is(err, raft.ErrNotLeader) && !errors.As(err, new(*rpc.NotLeader)) {
						t.Errorf("%s: %v", what, err)
					}
				})
			}

			begun.Wait()
			delete(c.nodes, "n2")
			closed := make(chan error, 1)
			go func() { closed <- n.Close() }()

			select {
			case err := <-closed:
				if err != nil {
					t.Error(err)
				}
			case <-time.After(time.Minute):
				t.Fatal("the node does not end")
			}

			if now := n.raft.CurrentTerm(); now != term || c.nodes["n1"].raft.CurrentTerm() > term && c.nodes["n1"].Leading() {
				t.Errorf("n2 has gone on, or voted, in a term that it has not written: %d, before %d", now, term)
			}

			c.start("n2")
			c.leader()
		})
	}
}
