package system

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/weirstor/weir/raftstore/consensus"
	"github.com/weirstor/weir/raftstore/members"
	"github.com/weirstor/weir/raftstore/meta"
	"github.com/weirstor/weir/tests/harness/releasetest"
	"github.com/weirstor/weir/tests/stamp"
	"github.com/weirstor/weir/tests/testenv"
)

// TestRollingRestart restarts each of three nodes in turn under a stamped load, as for an update.
// No host sees an error, the gateway's backlog drains, and gateway and providers end up equal.
//
//weir:full-only
func TestRollingRestart(t *testing.T) {
	ctx := testContext(t, 8*time.Minute)
	c := startCluster(t, ctx)
	c.underLoad(t, ctx, func() {
		for _, name := range c.names {
			c.restartAt(t, ctx, name, c.nodes[name].Args)
		}
	})
}

// TestRollingUpgrade upgrades a cluster of the newest release to this build, one node at a time and
// under load. The gateway is upgraded before the nodes, or not at all.
//
//weir:extra
func TestRollingUpgrade(t *testing.T) {
	old := releasetest.Binary(t)
	t.Run("old gateway", func(t *testing.T) { rollingUpgrade(t, old, old) })
	t.Run("new gateway", func(t *testing.T) { rollingUpgrade(t, old, weirBinary) })
}

// rollingUpgrade starts a cluster with the binary old, restarts its gateway with the binary
// gateway, and then upgrades the nodes.
func rollingUpgrade(t *testing.T, old, gateway string) {
	ctx := testContext(t, 8*time.Minute)
	c := &cluster{dir: t.TempDir(), names: nodeNames, binary: old}
	c.start(t, ctx)

	if err := c.gateway.Stop(); err != nil {
		t.Fatal(err)
	}

	spec := c.gateway.Spec
	for i := range 12 { // enough volumes for commits to be sent as deltas
		spec.Args = append(spec.Args, "--volume", fmt.Sprintf("idle%d:1M", i))
	}

	spec.Binary = gateway
	c.gateway = start(t, ctx, spec)

	c.underLoad(t, ctx, func() {
		for _, name := range slices.Concat(c.names, c.names) { // the second start reads a log that both builds wrote
			c.nodes[name].Binary = weirBinary
			c.restartAt(t, ctx, name, c.nodes[name].Args)
		}
	})

	testenv.Eventually(t, "the cluster has the level of this build", func() error { return c.checkLevel(t, ctx, members.Level) })
}

// checkLevel returns nil if the cluster has enabled exactly the given feature level.
func (c *cluster) checkLevel(t *testing.T, ctx context.Context, want uint32) error {
	f, err := os.Open(filepath.Join(c.dir, c.leader(t, ctx), "provider", consensus.GroupNotes))
	if err != nil {
		return err
	}
	defer f.Close()
	s, err := meta.Restore(f)
	if err == nil && s.Level() != want {
		return fmt.Errorf("the cluster has feature level %d, want %d", s.Level(), want)
	}
	return err
}

// TestAllAddressesChange restarts three nodes at new addresses, one at a time under a stamped load.
// In the end no configured address is valid, and the gateway must have learned the new ones.
//
//weir:full-only
func TestAllAddressesChange(t *testing.T) {
	ctx := testContext(t, 8*time.Minute)
	c := startCluster(t, ctx)
	before := map[string]string{}
	c.underLoad(t, ctx, func() {
		for _, name := range c.names {
			before[name] = c.nodes[name].Addresses.Provider
			addr := testenv.Address(t)
			args := slices.Clone(c.nodes[name].Args)
			args[slices.Index(args, "--listen")+1] = addr
			c.restartAt(t, ctx, name, args)
		}
	})

	status, err := c.gateway.Client.Cluster(ctx)
	if err != nil {
		t.Fatal(err)
	}

	for _, n := range status.Nodes {
		if !n.Reachable || n.Address == before[n.Name] || n.Address != c.nodes[n.Name].Addresses.Provider {
			t.Errorf("node %+v was at %s and is at %s", n, before[n.Name], c.nodes[n.Name].Addresses.Provider)
		}
	}
}

// restartAt restarts a node with args. It waits until all nodes vote and are reachable at their
// current addresses, and commits resume.
func (c *cluster) restartAt(t *testing.T, ctx context.Context, name string, args []string) {
	t.Helper()
	testenv.Progress(t, "restarting %s", name)
	if err := c.nodes[name].Stop(); err != nil {
		t.Fatal(err)
	}

	spec := c.nodes[name].Spec
	spec.Args = args
	c.nodes[name] = start(t, ctx, spec)

	want := c.group(t, ctx).Committed.End + 100
	testenv.Eventually(t, "all nodes vote and points are committed", func() error {
		if err := errors.Join(c.voters(ctx, len(c.names)), c.whereTheyAre(ctx)); err != nil {
			return err
		}
		if end := c.group(t, ctx).Committed.End; end < want {
			return fmt.Errorf("newest point %d, want %d", end, want)
		}
		return nil
	})
}

// whereTheyAre returns nil if the gateway knows the current address of each node.
func (c *cluster) whereTheyAre(ctx context.Context) error {
	status, err := c.gateway.Client.Cluster(ctx)
	if err != nil {
		return err
	}
	for _, n := range status.Nodes {
		if now := c.nodes[n.Name].Addresses.Provider; n.Address != now {
			return fmt.Errorf("%s is at %s, the gateway knows it at %s", n.Name, now, n.Address)
		}
	}
	return nil
}

// underLoad runs work while hosts write, and then checks the volumes against the written data.
func (c *cluster) underLoad(t *testing.T, ctx context.Context, work func()) {
	t.Helper()
	seed := newRand(t).Uint64()
	h := stamp.NewHistory(seed)
	devs, numbers, closeAll := connections(t, ctx, c.gateway)
	defer closeAll()

	working, stop := context.WithCancel(ctx)
	defer stop()

	ended := make(chan error, 1)
	go func() {
		w := stamp.Workload{
			Seed:     rand.New(rand.NewPCG(seed, 2)).Uint64(),
			InFlight: 4,
			Blocks:   crashVolumeBytes / stamp.BlockSize,
			Pause:    10 * time.Millisecond,
		}
		ended <- w.Run(working, h, devs, numbers)
	}()

	work()
	stop()
	if err := <-ended; err != nil {
		t.Fatalf("a host saw an error: %v", err)
	}
	if err := h.Check(stateOf(t, h, c.gateway), stamp.ProcessDeath()); err != nil {
		t.Error(err)
	}

	waitDisks(t, ctx, c.gateway, crashVolumes...)
	testenv.Eventually(t, "nothing is behind", func() error {
		if g := c.group(t, ctx); g.LagSeconds > 0 {
			return fmt.Errorf("%.1f s behind", g.LagSeconds)
		}
		return nil
	})

	verified(t, ctx, c.gateway)
}
