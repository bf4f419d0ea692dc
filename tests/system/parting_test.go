package system

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"syscall"
	"testing"
	"time"

	"github.com/weirstor/weir/tests/harness"
	"github.com/weirstor/weir/tests/harness/hubtest"
	"github.com/weirstor/weir/tests/testenv"
)

// leaderAndFollower names the fault that cuts off two nodes, which would be the quorum of a
// three-node cluster.
const leaderAndFollower = "cut the leader and a follower off together"

// partFaults are the faults that need a separate machine for each node.
var partFaults = []fault{
	{"reset the leader's connections", func(n *nemesis, t *testing.T, ctx context.Context) { n.reset(t, ctx, n.leader(t, ctx)) }},
	{"throttle a node", func(n *nemesis, t *testing.T, ctx context.Context) { n.throttle(t, ctx, n.node()) }},
	{"cut the leader off", func(n *nemesis, t *testing.T, ctx context.Context) { n.part(t, ctx, n.leader(t, ctx)) }},
	{"cut a follower off", func(n *nemesis, t *testing.T, ctx context.Context) { n.part(t, ctx, n.follower(t, ctx, n.rng)) }},
	{leaderAndFollower, func(n *nemesis, t *testing.T, ctx context.Context) {
		n.part(t, ctx, n.leader(t, ctx), n.follower(t, ctx, n.rng))
	}},
	{"the leader hears no other node", func(n *nemesis, t *testing.T, ctx context.Context) { n.deafen(t, ctx, n.leader(t, ctx)) }},
	{"cut the gateway off", func(n *nemesis, t *testing.T, ctx context.Context) { n.isolate(t, ctx) }},
	{"a disk is full", func(n *nemesis, t *testing.T, ctx context.Context) { n.fillDisk(t, ctx) }},
	{"bits flip in packs", func(n *nemesis, t *testing.T, ctx context.Context) { n.flipBits(t, ctx, n.follower(t, ctx, n.rng)) }},
}

// parentLimit is the time limit of a test that runs in its own network, for any number of rounds.
const parentLimit = 12 * time.Hour

// partsNetworks reports whether the test can create network namespaces.
func partsNetworks(t *testing.T) bool {
	t.Helper()
	if os.Getuid() != 0 {
		t.Log("not root: three nodes on one machine")
		return false
	}
	testenv.Need(t, "ip", "nft", "ss")
	return true
}

// inNetwork reruns the calling test in the hub of a network of machines.
func inNetwork(t *testing.T, machines []string) {
	t.Helper()
	hubtest.Rerun(t, testContext(t, parentLimit), weirBinary, machines...)
}

// memoryDisk mounts a small tmpfs at dir.
func memoryDisk(t *testing.T, ctx context.Context, dir string) {
	t.Helper()
	if err := os.MkdirAll(dir, 0o755); err != nil {
		t.Fatal(err)
	}
	run(t, ctx, "mount", "-t", "tmpfs", "-o", "size=768m", "weir", dir)
	t.Cleanup(func() {
		if _, err := harness.Run(context.Background(), "umount", "-l", dir); err != nil {
			t.Error(err)
		}
	})
}

// others returns the addresses of all machines except those named, including the hub, where the
// gateway runs.
func (n *nemesis) others(names ...string) []string {
	l := []string{harness.HubAddress}
	for _, name := range n.names {
		if !slices.Contains(names, name) {
			l = append(l, n.net.Address(name))
		}
	}
	return l
}

// part cuts nodes off from the other nodes and the gateway until those make progress without them.
func (n *nemesis) part(t *testing.T, ctx context.Context, names ...string) {
	t.Helper()
	for _, name := range names {
		if err := n.net.Cut(ctx, name, n.others(names...)...); err != nil {
			t.Fatal(err)
		}
	}
	n.advance(t, ctx, 100)

	for _, name := range names {
		n.awaitDrops(t, ctx, name)
	}
	n.heal(t, ctx, names...)
}

// throttle limits a node's bandwidth until the others have made progress and some traffic was
// delayed.
func (n *nemesis) throttle(t *testing.T, ctx context.Context, name string) {
	t.Helper()
	kbit, sequences := 500+n.rng.IntN(8000), uint64(100)
	if name == n.leader(t, ctx) { // the leader sends each pack to every node, so one commit can take minutes
		sequences = 1
	}

	t.Logf("%s gets %d kbit/s", name, kbit)
	if err := n.net.Throttle(ctx, name, kbit); err != nil {
		t.Fatal(err)
	}

	n.advance(t, ctx, sequences)
	testenv.Eventually(t, "something had to wait", func() error {
		waited, err := n.net.Throttled(ctx, name)
		if err == nil && waited == 0 {
			err = fmt.Errorf("nothing at %d kbit/s", kbit)
		}
		return err
	})

	n.tookEffect()
	if err := n.net.Unthrottle(ctx, name); err != nil {
		t.Fatal(err)
	}
}

// awaitDrops waits until the cut of at least one of the nodes has dropped packets.
func (n *nemesis) awaitDrops(t *testing.T, ctx context.Context, names ...string) {
	t.Helper()
	testenv.Eventually(t, "a cut has dropped packets", func() error {
		for _, name := range names {
			if dropped, err := n.net.Dropped(ctx, name); err != nil || dropped > 0 {
				return err
			}
		}
		return fmt.Errorf("none at %v", names)
	})
}

// heal reconnects nodes.
func (n *nemesis) heal(t *testing.T, ctx context.Context, names ...string) {
	t.Helper()
	for _, name := range names {
		if err := n.net.Heal(ctx, name); err != nil {
			t.Fatal(err)
		}
	}
	n.tookEffect()
}

// deafen drops packets from other nodes to this one until the others make progress. The node can
// still send, and the gateway still reaches it.
func (n *nemesis) deafen(t *testing.T, ctx context.Context, name string) {
	t.Helper()
	nodes := slices.DeleteFunc(n.others(name), func(a string) bool { return a == harness.HubAddress })
	if err := n.net.Deafen(ctx, name, nodes...); err != nil {
		t.Fatal(err)
	}
	n.advance(t, ctx, 100)
	n.awaitDrops(t, ctx, name)
	n.heal(t, ctx, name)
}

// isolate cuts the gateway off from all nodes until it lags. Hosts keep writing.
func (n *nemesis) isolate(t *testing.T, ctx context.Context) {
	t.Helper()
	for _, name := range n.names {
		if err := n.net.Cut(ctx, name, harness.HubAddress); err != nil {
			t.Fatal(err)
		}
	}

	n.untilBehind(t, ctx)
	n.awaitDrops(t, ctx, n.names...) // a gateway sends nothing to a follower while it knows the leader
	n.heal(t, ctx, n.names...)
	n.advance(t, ctx, 100)
}

// untilBehind waits until hosts have written data that the gateway cannot replicate.
func (n *nemesis) untilBehind(t *testing.T, ctx context.Context) {
	t.Helper()
	before := n.group(t, ctx)
	testenv.Eventually(t, "the gateway is behind", func() error {
		g := n.group(t, ctx)
		if g.LagSeconds < 2 || g.Wire.HostBytes < before.Wire.HostBytes+1<<20 {
			return fmt.Errorf("%.1f s behind, %d bytes written since", g.LagSeconds, g.Wire.HostBytes-before.Wire.HostBytes)
		}
		return nil
	})
}

// fillDisk fills the small node's disk until the others have made progress, and then brings the
// node back. The node may exit, but must not lose data.
func (n *nemesis) fillDisk(t *testing.T, ctx context.Context) {
	t.Helper()
	filler := filepath.Join(n.dir, n.small, "filler")
	f, err := os.Create(filler)
	if err != nil {
		t.Fatal(err)
	}

	for err == nil {
		_, err = f.Write(make([]byte, 1<<20))
	}

	if !errors.Is(err, syscall.ENOSPC) {
		t.Fatal(err)
	}

	_ = f.Close() // fails with ENOSPC
	n.tookEffect()
	n.advance(t, ctx, 200)

	if err := os.Remove(filler); err != nil {
		t.Fatal(err)
	}

	n.advance(t, ctx, 100)
	testenv.Eventually(t, "the node whose disk was full answers", func() error {
		if !n.nodes[n.small].Alive() {
			t.Logf("node %s has ended", n.small)
			n.again(t, ctx, n.small)
		}
		return n.answers(ctx, n.small)
	})
}

func (n *nemesis) answers(ctx context.Context, name string) error {
	status, err := n.gateway.Client.Cluster(ctx)
	if err != nil {
		return err
	}
	for _, node := range status.Nodes {
		if node.Name == name && node.Reachable {
			return nil
		}
	}
	return fmt.Errorf("%s does not answer: %+v", name, status.Nodes)
}

// flipBits corrupts a node's stored data while it is down, and checks that the cluster detects and
// repairs the damage.
func (n *nemesis) flipBits(t *testing.T, ctx context.Context, name string) {
	t.Helper()
	if err := n.nodes[name].Kill(); err != nil {
		t.Fatal(err)
	}

	flips := n.flipSome(t, filepath.Join(n.dir, name, "provider", "replica"))
	if flips == 0 {
		t.Fatalf("%s has no packs", name)
	}

	n.tookEffect()
	n.again(t, ctx, name)

	testenv.Eventually(t, "a scrub of all nodes repairs", func() error {
		r, err := n.gateway.Client.Scrub(ctx, 0, nil)
		if err != nil {
			return err
		}

		for _, node := range r.Nodes {
			if node.Repaired > 0 {
				t.Logf("%d bits flipped at %s; %s repaired %d bytes", flips, name, node.Node, node.Repaired)
			}
		}

		if !r.Sound {
			return fmt.Errorf("%+v", r.Nodes)
		}
		return nil
	})
}

// flipSome flips a bit in the first store pack, and in some of the others.
func (n *nemesis) flipSome(t *testing.T, dir string) int {
	t.Helper()
	flips := 0
	err := filepath.WalkDir(dir, func(path string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() || filepath.Ext(path) != ".pack" || n.rng.IntN(2) == 0 && flips > 0 || flips == 8 {
			return err
		}
		b, err := os.ReadFile(path)
		if err != nil || len(b) == 0 {
			return err
		}
		at := n.rng.IntN(len(b))
		poke(t, path, int64(at), b[at]^1<<n.rng.IntN(8))
		flips++
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	return flips
}
