package raftstore

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/weirstor/weir/raftstore/meta"
	"github.com/weirstor/weir/replicate/rpc"
	"github.com/weirstor/weir/tests/testenv"
)

func TestOneNode(t *testing.T) {
	c := startCluster(t, 1)
	g := c.gateway()
	g.mustOpen()

	p := randomPack(5000)
	if err := g.put(p); err != nil {
		t.Fatal(err)
	}
	if n, err := g.send(g.next("", p)); err != nil || n != 1 {
		t.Fatalf("commit: number %d, %v", n, err)
	}

	last, n := g.commit("named")
	if n != 2 {
		t.Fatalf("second point has number %d", n)
	}
	if again, err := g.send(last); err != nil || again != 2 {
		t.Errorf("the same commit again: number %d, %v", again, err)
	}

	c.stop("n1")
	c.start("n1")
	points := g.points()
	if len(points) != 2 || points[1].GetName() != "named" || points[1].GetNumber() != 2 {
		t.Errorf("points after restart: %v", points)
	}

	g.commit("")
	wantErr(t, func() error { _, err := g.send(g.next("", randomPack(10))); return err }(), rpc.ErrMissing)
}

func TestThreeNodes(t *testing.T) {
	c := startCluster(t, 3)
	g := c.gateway()
	g.mustOpen()

	for range 5 {
		g.commit("")
	}

	leader := c.leader()
	c.stop(leader)
	g.commit("after the leader's death")

	if n := len(g.points()); n != 6 {
		t.Errorf("%d points, want 6", n)
	}

	c.start(leader)
	last, _ := g.commit("")
	testenv.Until(t, "the node that was away catches up", func() bool {
		return c.nodes[leader].store.Copies.Verified(g.group) == last.Point()
	})
}

// The store is closed after Raft and may propose until then. Its proposals fail and do not block
// the node's shutdown.
//
//weir:race
func TestProposalsWhileClosing(t *testing.T) {
	c := newTestCluster(t)
	c.startNodes(1)
	n := c.nodes["n1"]
	w := newWriter(t, c.gateway(), 1<<20, 1)
	w.mustOpen()

	const callers = 32
	closed, ended := make(chan struct{}), make(chan error, callers)
	for range callers {
		go func() {
			for last := false; ; {
				select {
				case <-closed:
					last = true
				default:
				}
				_, err := n.raft.Propose(&meta.SetQuota{Group: w.group, Bytes: 1 << 40})
				if _ = n.raft.Barrier(); last {
					ended <- err
					return
				}
			}
		}()
	}

	c.stop("n1")
	close(closed)

	for range callers {
		select {
		case err := <-ended:
			if err == nil {
				t.Error("a node that is closed has taken a proposal")
			}
		case <-time.After(time.Minute):
			t.Fatal("a proposal to a node that closes is never answered")
		}
	}
}

// A leader whose follower responds but stores nothing cannot commit, yet keeps its lease. It must
// still shut down.
//
//weir:race
func TestCloseBesideAFollowerThatStoresNothing(t *testing.T) {
	c := startCluster(t, 2)
	leader := c.nodes[c.leader()]
	testenv.Until(t, "both nodes vote", func() bool { return len(leader.raft.Voters()) == 2 })

	for name, n := range c.nodes {
		if delete(c.nodes, name); n == leader {
			continue
		}
		defer func() { _ = n.Close() }()                                         // fails because its directory is gone
		if err := os.RemoveAll(filepath.Join(c.dir, name, "raft")); err != nil { // its log cannot create another segment
			t.Fatal(err)
		}
	}

	answered, ended := make(chan struct{}, 1), make(chan struct{})
	go func() {
		defer close(ended)
		large := &meta.NamePoint{Name: strings.Repeat("x", 512<<10)} // refused when it is applied
		for {
			if _, err := leader.raft.Propose(large); errors.As(err, new(*rpc.NotLeader)) {
				return
			}
			select {
			case answered <- struct{}{}:
			default:
			}
		}
	}()

	for stuck := false; !stuck; {
		select {
		case <-answered:
		case <-time.After(2 * time.Second):
			stuck = true
		}
	}

	closed := make(chan error, 1)
	go func() { closed <- leader.Close() }()

	select {
	case err := <-closed:
		if <-ended; err != nil {
			t.Error(err)
		}
	case <-time.After(time.Minute):
		t.Fatal("the leader does not end")
	}
}
