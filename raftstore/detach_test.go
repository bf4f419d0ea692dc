package raftstore

import (
	"path/filepath"
	"strings"
	"testing"

	"github.com/weirstor/weir/replicate/rpc"
)

// TestDetachSaysWhoHasNotHeard detaches a disk on a reachable node and one on an unreachable node.
// The response warns that the second may still be written to.
func TestDetachSaysWhoHasNotHeard(t *testing.T) {
	c := startCluster(t, 3)
	g := c.gateway()
	g.mustOpen()
	g.commit("")

	calls := rpc.NewProviderClient(g.cl)
	at := c.follower()
	add := func(place string) []byte {
		t.Helper()
		r, err := calls.AddDisk(g.ctx(), &rpc.AddDiskRequest{Disk: &rpc.Disk{
			Group:      g.group.UUID[:],
			Volume:     g.volume.UUID[:],
			VolumeName: "v",
			Node:       at,
			Kind:       "raw",
			Place:      filepath.Join(t.TempDir(), place),
		}})
		if err != nil {
			t.Fatal(err)
		}
		return r.GetDisk().GetId()
	}

	heard, silent := add("a"), add("b")
	r, err := calls.RemoveDisk(g.ctx(), &rpc.RemoveDiskRequest{Id: heard})
	if err != nil || r.GetStill() != "" {
		t.Errorf("at a node that answers: %v, %v", r, err)
	}

	c.stop(at)
	r, err = calls.RemoveDisk(g.ctx(), &rpc.RemoveDiskRequest{Id: silent})
	if err != nil || !strings.Contains(r.GetStill(), "node "+at) {
		t.Errorf("at a node that does not answer: %v, %v", r, err)
	}

	for range 2 { // the response stays the same until the node has confirmed
		r, err = calls.RemoveDisk(g.ctx(), &rpc.RemoveDiskRequest{Id: silent, Was: &rpc.Disk{Node: at, Place: "b"}})
		if err != nil || !strings.Contains(r.GetStill(), "node "+at) {
			t.Errorf("asked again: %v, %v", r, err)
		}
	}

	r, err = calls.RemoveDisk(g.ctx(), &rpc.RemoveDiskRequest{Id: heard, Was: &rpc.Disk{Node: c.leader(), Place: "a"}})
	if err != nil || r.GetStill() != "" {
		t.Errorf("asked again of a node that has heard: %v, %v", r, err)
	}
}
