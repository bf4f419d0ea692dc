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

// partsOfFolder are the parts of its data directory that a node can lose, one at a time.
var partsOfFolder = []string{
	"node.json", "raft", "raft/log", "raft/log.stored", "raft/snapshots", "packs", "replica", "freed", "whereabouts.json", ".",
}

// has reports whether a node knows a point.
func (n *Node) has(p ident.Point) bool {
	_, err := n.Find(p)
	return err == nil
}

// snapshotAll makes a node take a Raft snapshot and truncate its whole log.
func snapshotAll(t *testing.T, n *Node) {
	t.Helper()
	rc := n.raft.Core().ReloadableConfig()
	rc.TrailingLogs = 0
	if err := errors.Join(n.raft.Core().ReloadConfig(rc), n.raft.Core().Snapshot().Error()); err != nil {
		t.Fatal(err)
	}
}

// TestLostPart deletes each part of one node's directory in turn, while a second node lacks the
// last point and the third reboots. That point must end up on all nodes. If the damaged node voted
// under its old identity, the second could become the leader without the point.
//
//weir:extra
func TestLostPart(t *testing.T) {
	c := startRealCluster(t, 3)
	w := newWriter(t, c.gateway(), 1<<20, testenv.Seed(t))
	w.mustOpen()
	w.sameEverywhere(c, w.epoch(""))

	for _, part := range partsOfFolder {
		testenv.Progress(t, "losing %s", part)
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
		time.Sleep(2 * time.Second) // give the two time to elect a leader, if they can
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

// putBack replaces a node's directory with an earlier state: as a copy or, with inPlace, as a
// rolled-back VM disk would.
func (c *testCluster) putBack(name, before string, inPlace bool) {
	c.t.Helper()
	dir := filepath.Join(c.dir, name)
	if err := errors.Join(os.RemoveAll(dir), os.CopyFS(dir, os.DirFS(before))); err != nil {
		c.t.Fatal(err)
	}
	if inPlace {
		if err := os.Remove(filepath.Join(dir, consensus.OriginFile)); err != nil { // this file would reveal the copy
			c.t.Fatal(err)
		}
	}
}

// TestFolderPutBack rolls one of three nodes back while a second lacks the last point and the third
// reboots. A copied directory does not vote until it has caught up. A rollback of the whole disk is
// undetectable, so a leader without the last point is elected; the node that has the point then
// stops following and says what to do.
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
		time.Sleep(2 * time.Second) // give the two time to elect a leader, if they can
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

// A cluster keeps working after the directories of all nodes are copied to new disks.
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
