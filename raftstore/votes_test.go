package raftstore

import (
	"errors"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/raftstore/consensus"
	"github.com/weirstor/weir/tests/testenv"
)

// partsOfFolder are what a node can lose of its folder, each by itself.
var partsOfFolder = []string{
	"node.json", "raft", "raft/log", "raft/log.stored", "raft/snapshots", "packs", "replica", "freed", "whereabouts.json", ".",
}

// has reports whether a node knows a point.
func (n *Node) has(p ident.Point) bool {
	_, err := n.Find(p)
	return err == nil
}

// snapshotAll has a node keep what was agreed on in a snapshot alone.
func snapshotAll(t *testing.T, n *Node) {
	t.Helper()
	rc := n.raft.Core().ReloadableConfig()
	rc.TrailingLogs = 0
	if err := errors.Join(n.raft.Core().ReloadConfig(rc), n.raft.Core().Snapshot().Error()); err != nil {
		t.Fatal(err)
	}
}

// TestLostPart has one of three nodes lose a part of its folder, each in turn, while another one was away for a moment and the third is
// being rebooted: a point that was committed before is on all nodes in the end. Had the node voted as the one that it was, whoever was away
// would have led without the point.
func TestLostPart(t *testing.T) {
	c := startRealCluster(t, 3)
	w := newWriter(t, c.gateway(), 1<<20, testenv.Seed(t))
	w.mustOpen()
	w.sameEverywhere(c, w.epoch(""))
	for _, part := range partsOfFolder {
		whole, lossy, away := c.threeNodes()
		c.stop(away)
		snapshotAll(t, c.nodes[lossy])
		point := w.epoch(part)
		c.stop(lossy)
		if err := os.RemoveAll(filepath.Join(c.dir, lossy, part)); err != nil {
			t.Fatal(err)
		}
		c.stop(whole)
		c.open(away)
		c.open(lossy)
		time.Sleep(2 * time.Second) // so that they elect one of them, if they can
		c.open(whole)
		c.leader()
		testenv.Until(t, part+" lost: all nodes have the point", func() bool {
			for _, n := range c.nodes {
				if !n.has(point) {
					return false
				}
			}
			return true
		})
		w.cl = c.client()
		w.mustOpen()
		if w.head != point {
			t.Fatalf("%s lost: the cluster's head is %v, want %v", part, w.head, point)
		}
		w.sameEverywhere(c, w.epoch(""))
		testenv.Until(t, part+" lost: all three vote, and hold the group", func() bool {
			replicas, joining := c.replicas(w.group)
			return len(c.nodes[c.leader()].raft.Voters()) == 3 && len(replicas) == 3 && len(joining) == 0
		})
	}
}

// threeNodes returns the leader and the two others.
func (c *testCluster) threeNodes() (leader, second, third string) {
	leader = c.leader()
	for name := range c.nodes {
		switch {
		case name == leader:
		case second == "":
			second = name
		default:
			third = name
		}
	}
	return leader, second, third
}

// putBack replaces a node's folder by an earlier state, as a copy or, with inPlace, as the disk of a virtual machine that goes back.
func (c *testCluster) putBack(name, before string, inPlace bool) {
	c.t.Helper()
	dir := filepath.Join(c.dir, name)
	if err := errors.Join(os.RemoveAll(dir), os.CopyFS(dir, os.DirFS(before))); err != nil {
		c.t.Fatal(err)
	}
	if inPlace {
		if err := os.Remove(filepath.Join(dir, consensus.OriginFile)); err != nil { // which says that it is a copy
			c.t.Fatal(err)
		}
	}
}

// TestFolderPutBack has one of three nodes put back to an earlier state while another one was away for a moment and the third is being
// rebooted. A copy does not vote before it knows the present. On a disk that went back as a whole nothing says so: others are elected without the
// last point then, and the node that has it follows them no more, and says what to do.
func TestFolderPutBack(t *testing.T) {
	for _, inPlace := range []bool{false, true} {
		c := startRealCluster(t, 3)
		w := newWriter(t, c.gateway(), 1<<20, testenv.Seed(t))
		w.mustOpen()
		w.sameEverywhere(c, w.epoch(""))
		whole, lossy, away := c.threeNodes()
		c.stop(lossy)
		before := filepath.Join(t.TempDir(), "before")
		if err := os.CopyFS(before, os.DirFS(filepath.Join(c.dir, lossy))); err != nil {
			t.Fatal(err)
		}
		c.start(lossy)
		c.stop(away)
		point := w.epoch("")
		w.sameOn(c, point, whole)
		c.stop(lossy)
		c.stop(whole)
		c.putBack(lossy, before, inPlace)
		c.open(away)
		n := c.open(lossy)
		if inPlace {
			c.leader()
			n = c.open(whole)
			testenv.Until(t, "the node with the point follows no more", func() bool { return errors.Is(n.Err(), consensus.ErrDiverged) })
			c.stop(whole)
			n = c.open(whole)
			testenv.Until(t, "nor after a restart", func() bool { return errors.Is(n.Err(), consensus.ErrDiverged) })
			c.close()
			clear(c.nodes)
			if out, err := c.recover(whole, true); err != nil || len(out.Groups) != 1 || out.Groups[0].Head != point {
				t.Errorf("recovered %+v, %v, want %v", out, err, point)
			}
			continue
		}
		testenv.Until(t, "the others are asked", func() bool { _, heard := n.raft.Abstains(); return heard > 0 })
		time.Sleep(2 * time.Second) // so that they elect one of them, if they can
		c.open(whole)
		c.leader()
		testenv.Until(t, "all nodes have the point, and vote", func() bool {
			for _, n := range c.nodes {
				if abstains, _ := n.raft.Abstains(); abstains || !n.has(point) {
					return false
				}
			}
			return true
		})
	}
}

// TestClusterCopied copies the folders of all nodes to new disks: they go on.
func TestClusterCopied(t *testing.T) {
	c := startCluster(t, 3)
	g := c.gateway()
	g.mustOpen()
	point, _ := g.commit("")
	names := []string{"n1", "n2", "n3"}
	for _, name := range names {
		c.stop(name)
	}
	for _, name := range names {
		before := filepath.Join(t.TempDir(), name)
		if err := os.Rename(filepath.Join(c.dir, name), before); err != nil {
			t.Fatal(err)
		}
		c.putBack(name, before, false)
		c.open(name)
	}
	c.leader()
	g.cl = c.client()
	g.mustOpen()
	if g.head != point.Point() {
		t.Errorf("the head is %v, want %v", g.head, point.Point())
	}
	g.commit("")
}
