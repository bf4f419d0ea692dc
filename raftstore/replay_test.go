package raftstore

import (
	"bytes"
	"os"
	"path/filepath"
	"testing"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/replicate/rpc"
	"github.com/weirstor/weir/tests/testenv"
)

// restarted runs before, takes a Raft snapshot, runs behind, and restarts the node. The node starts
// from the snapshot and replays the rest once there is a leader.
func restarted(t *testing.T, before, behind func(c *testCluster, w *writer)) (*testCluster, *writer) {
	t.Helper()
	c := startRealCluster(t, 1)
	w := newWriter(t, c.gateway(), 2<<20, testenv.Seed(t))
	w.mustOpen()
	before(c, w)

	if err := c.nodes["n1"].raft.Core().Snapshot().Error(); err != nil {
		t.Fatal(err)
	}

	behind(c, w)
	c.stop("n1")
	c.start("n1")
	return c, w
}

// A restarted node keeps the points that were committed after the Raft snapshot from which it
// starts.
func TestPointsBehindASnapshot(t *testing.T) {
	want := map[ident.Point][]byte{}
	epochs := func(c *testCluster, w *writer) {
		for range 4 {
			p := w.epoch("")
			w.sameEverywhere(c, p)
			want[p] = bytes.Clone(w.now)
		}
	}

	c, w := restarted(t, epochs, epochs)
	epochs(c, w)

	for _, p := range w.points() {
		at, err := rpc.ToPoint(p.GetPoint())
		if err != nil {
			t.Fatal(err)
		}
		if got, err := w.read(c.nodes["n1"], at); err != nil || !bytes.Equal(got, want[at]) {
			t.Errorf("point %d is kept and does not read as it was: %v", p.GetNumber(), err)
		}
	}
}

// A node that starts from a Raft snapshot does not touch a standby disk that was detached after the
// snapshot, because a guest may be running on it.
func TestDetachedBehindASnapshot(t *testing.T) {
	path := filepath.Join(t.TempDir(), "disk")
	var id, guest []byte
	c, w := restarted(t, func(_ *testCluster, w *writer) {
		head := w.epoch("")

		r, err := rpc.NewProviderClient(w.cl).AddDisk(w.ctx(), &rpc.AddDiskRequest{Disk: &rpc.Disk{
			Group:      w.group.UUID[:],
			Volume:     w.volume.UUID[:],
			VolumeName: "v",
			Node:       "n1",
			Kind:       "raw",
			Place:      path,
		}})
		if err != nil {
			t.Fatal(err)
		}

		id = r.GetDisk().GetId()
		if _, err := rpc.NewProviderClient(w.cl).WaitPoint(w.ctx(), &rpc.WaitPointRequest{Point: rpc.FromPoint(head), Disks: true}); err != nil {
			t.Fatal(err)
		}
	}, func(c *testCluster, w *writer) {
		r, err := rpc.NewProviderClient(w.cl).RemoveDisk(w.ctx(), &rpc.RemoveDiskRequest{Id: id})
		if err != nil || r.GetStill() != "" {
			t.Fatalf("detach: %v, %v", r, err)
		}
		if guest, err = os.ReadFile(path); err != nil {
			t.Fatal(err)
		}
		w.sameEverywhere(c, w.epoch(""))
	})

	w.sameEverywhere(c, w.epoch(""))
	if now, err := os.ReadFile(path); err != nil || !bytes.Equal(now, guest) {
		t.Errorf("a disk that does not follow any more was written to: %v", err)
	}
}
