package raftstore

import (
	"fmt"
	"testing"
	"time"

	"github.com/weirstor/weir/raftstore/internal/fault"
	"github.com/weirstor/weir/replicate/rpc"
	"github.com/weirstor/weir/tests/testenv"
)

const slow = 300 * time.Millisecond

// account commits one epoch of a single pack, and returns the server timings of the put and of the
// commit.
func (g *testGateway) account() (put, commit rpc.ServerTiming) {
	g.t.Helper()
	p := randomPack(1000)
	c := g.next("", p)
	var a, b rpc.Account
	calls := rpc.NewProviderClient(g.cl)

	if _, err := rpc.PutPack(rpc.WithAccount(g.ctx(), &a), g.cl, &rpc.PutPackRequest{
		Group: g.group,
		Term:  g.term,
		ID:    p.ID,
		Data:  p.Bytes,
	}); err != nil {
		g.t.Fatal(err)
	}

	if _, err := calls.Commit(rpc.WithAccount(g.ctx(), &b), &rpc.CommitRequest{
		Group:  g.group.UUID[:],
		Term:   g.term,
		Commit: c.Encode(),
	}); err != nil {
		g.t.Fatal(err)
	}

	return a.Sum(), b.Sum()
}

// Two of three replicas are slow to store. The quorum needs one of them, so the time is attributed
// to its disk.
func TestSpentOnSlowDisks(t *testing.T) {
	c := startCluster(t, 3)
	g := c.gateway()
	g.mustOpen()

	lead, faults := c.leader(), map[string]func(fault.Step) error{}
	for n := range c.nodes {
		if n != lead {
			faults[n] = func(s fault.Step) error {
				if s == fault.Stored {
					time.Sleep(slow)
				}
				return nil
			}
		}
	}

	c.mu.Lock()
	c.faults = faults
	c.mu.Unlock()

	put, commit := g.account()
	if put.Disk < slow {
		t.Errorf("of a pack: %+v, the disks alone took %v", put, slow)
	}
	if commit.Quorum <= 0 || commit.Disk > 0 {
		t.Errorf("of a commit: %+v", commit)
	}
}

// A single-node cluster reports no time spent waiting for a quorum.
func TestSpentAlone(t *testing.T) {
	g := startCluster(t, 1).gateway()
	g.mustOpen()
	put, commit := g.account()
	if put.Disk <= 0 || commit.Disk <= 0 || commit.Quorum > 0 {
		t.Errorf("put %+v, commit %+v", put, commit)
	}
}

// Time spent on attempts that too few replicas answered is attributed to the quorum.
func TestSpentWithoutQuorum(t *testing.T) {
	c := startCluster(t, 3)
	g := c.gateway()
	g.mustOpen()

	lead := c.leader()
	var stopped []string
	for n := range c.nodes {
		if n != lead {
			stopped = append(stopped, n)
		}
	}

	for _, n := range stopped {
		c.stop(n)
	}

	done := make(chan rpc.ServerTiming, 1)
	go func() {
		put, _ := g.account()
		done <- put
	}()

	testenv.Eventually(t, "the client reports that there is no quorum", func() error {
		if tr := g.cl.RetryReason(); tr.Err == nil || !tr.Quorum {
			return fmt.Errorf("it reports %+v", tr)
		}
		return nil
	})

	for _, n := range stopped {
		c.start(n)
	}

	if put := <-done; put.Quorum <= 0 {
		t.Errorf("put %+v", put)
	}
	if tr := g.cl.RetryReason(); tr.Err != nil {
		t.Errorf("after the answer: %v", tr.Err)
	}
}
