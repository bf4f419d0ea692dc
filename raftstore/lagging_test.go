package raftstore

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"sync"
	"testing"
	"time"

	"github.com/weirstor/weir/raftstore/internal/store"
	"github.com/weirstor/weir/raftstore/replica"
	"github.com/weirstor/weir/replicate/rpc"
	"github.com/weirstor/weir/tests/testenv"
)

// gated blocks its node at the next change of the standby disks. The node applies no Raft entries
// while the gate is closed.
type gated struct {
	store.Copies
	mu   sync.Mutex
	open chan struct{}
}

func (g *gated) SetDisks(specs []replica.DiskSpec) {
	g.mu.Lock()
	open := g.open
	g.mu.Unlock()
	if open != nil {
		<-open
	}
	g.Copies.SetDisks(specs)
}

// shut closes the gate and returns a function that opens it.
func (g *gated) shut() (open func()) {
	g.mu.Lock()
	defer g.mu.Unlock()
	c := make(chan struct{})
	g.open = c
	return sync.OnceFunc(func() {
		g.mu.Lock()
		g.open = nil
		g.mu.Unlock()
		close(c)
	})
}

// startGated starts a cluster of nodes with real stores, each with a gate.
func startGated(t *testing.T, nodes int) (*testCluster, map[string]*gated) {
	c, gates := newTestCluster(t), make(map[string]*gated)
	c.real = true

	for i := range nodes {
		name := fmt.Sprintf("n%d", i+1)
		opt := c.options(name)
		opt.copies = func(n *Node) (store.Copies, error) {
			real, err := n.store.OpenCopies(n.ctx, store.RebuildHooks{})
			gates[name] = &gated{Copies: real}
			return gates[name], err
		}
		if err := c.openWith(name, opt).WaitReady(t.Context()); err != nil {
			t.Fatal(err)
		}
	}

	return c, gates
}

// TestDiskOfLaggingNode adds a standby disk on a node that is behind in applying the Raft log. The
// disk must still be listed and waited for.
func TestDiskOfLaggingNode(t *testing.T) {
	c, gates := startGated(t, 3)
	w := newWriter(t, c.gateway(), 1<<20, testenv.Seed(t))
	w.mustOpen()
	point := w.epoch("")
	w.sameEverywhere(c, point)

	calls := rpc.NewProviderClient(w.cl)
	dir := t.TempDir()
	add := func(node, place string) []byte {
		t.Helper()
		r, err := calls.AddDisk(w.ctx(), &rpc.AddDiskRequest{Disk: &rpc.Disk{
			Group:      w.group.UUID[:],
			Volume:     w.volume.UUID[:],
			VolumeName: "v",
			Node:       node,
			Kind:       "raw",
			Place:      filepath.Join(dir, place),
		}})
		if err != nil {
			t.Fatal(err)
		}
		return r.GetDisk().GetId()
	}

	wait := func(ctx context.Context) error {
		_, err := calls.WaitPoint(ctx, &rpc.WaitPointRequest{Point: rpc.FromPoint(point), Disks: true})
		return err
	}

	lagging := c.follower()
	open := gates[lagging].shut()
	defer func() { open() }()

	add(c.leader(), "first") // blocks the lagging node
	add(lagging, "second")   // which therefore does not apply this one
	ctx, cancel := context.WithTimeout(t.Context(), 300*time.Millisecond)
	defer cancel()

	if err := wait(ctx); !errors.Is(err, context.DeadlineExceeded) {
		t.Errorf("waiting ended with %v before the disk is there", err)
	}

	list, err := calls.Disks(w.ctx(), &rpc.DisksRequest{})
	if err != nil || len(list.GetDisks()) != 2 {
		t.Fatalf("disks: %v, %v; want two", list, err)
	}

	for _, d := range list.GetDisks() {
		if d.GetDisk().GetNode() == lagging && d.GetState() != "new" {
			t.Errorf("disk that its node does not know: %v", d)
		}
	}

	open()
	if err := wait(w.ctx()); err != nil {
		t.Fatal(err)
	}

	for _, place := range []string{"first", "second"} {
		if got, err := os.ReadFile(filepath.Join(dir, place)); err != nil || !bytes.Equal(got, w.now) {
			t.Errorf("disk %s of %d bytes differs from the volume: %v", place, len(got), err)
		}
	}

	open = gates[lagging].shut()
	third := add(lagging, "third")
	done := make(chan error, 1)
	go func() { done <- wait(w.ctx()) }()

	if _, err := calls.RemoveDisk(w.ctx(), &rpc.RemoveDiskRequest{Id: third}); err != nil {
		t.Fatal(err)
	}
	if err := <-done; err != nil {
		t.Errorf("waiting for a disk that was removed: %v", err)
	}

	open()

	cc, err := rpc.DialNode(c.nodes[lagging].Address(), c.nodes[lagging].opt.TLS)
	if err != nil {
		t.Fatal(err)
	}
	defer cc.Close()

	_, err = rpc.NewProviderClient(cc).Disks(w.ctx(), &rpc.DisksRequest{})
	wantErr(t, rpc.FromStatus(err), rpc.ErrNotLeader)
}
