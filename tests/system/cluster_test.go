package system

import (
	"cmp"
	"context"
	"fmt"
	"math/rand/v2"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/tests/harness"
	"github.com/weirstor/weir/tests/stamp"
	"github.com/weirstor/weir/tests/testenv"
)

// cluster is a set of providers and a gateway, each a separate process with its own certificate.
type cluster struct {
	binary string // initial binary of the nodes and the gateway; "" means weirBinary

	gateway *harness.Daemon
	nodes   map[string]*harness.Daemon
	names   []string // node names
	dir     string
	net     *harness.Network // simulated machines for the nodes; nil runs all on this one

	nodeFlags []string                  // settings of every node that differ from the defaults
	proxies   map[string]*harness.Proxy // the proxy in front of each node; nil for direct connections
	clocks    bool                      // each process's clock can be offset through clockFile
}

var nodeNames = []string{"p1", "p2", "p3"}

// startCluster starts the cluster with replication factor 3, and the crash volumes on the gateway.
func startCluster(t *testing.T, ctx context.Context) *cluster {
	t.Helper()
	return startClusterOn(t, ctx, t.TempDir(), nodeNames, nil)
}

// startClusterOn starts a cluster of the named nodes in directory dir. Every node is a replica of
// every group.
func startClusterOn(t *testing.T, ctx context.Context, dir string, names []string, net *harness.Network) *cluster {
	t.Helper()
	c := &cluster{dir: dir, names: names, net: net}
	c.start(t, ctx)
	return c
}

func (c *cluster) start(t *testing.T, ctx context.Context) {
	t.Helper()
	c.nodes = map[string]*harness.Daemon{}
	certs := filepath.Join(c.dir, "certs")
	run(t, ctx, weirBinary, "cluster", "init", "--out", certs, "--nodes", strings.Join(c.names, ","), "--gateways", "gw")

	var addrs []string
	for _, name := range c.names {
		listen, addr, admin := c.placeOf(t, name)
		args := []string{"provider", "--listen", listen, "--certs", filepath.Join(certs, name), "--admin", admin}
		if addr != listen {
			args = append(args, "--advertise", addr)
		}

		if len(addrs) == 0 {
			args = append(args, "--bootstrap", "--replicas", strconv.Itoa(len(c.names)))
		} else {
			args = append(args, "--join", addrs[0])
		}

		c.nodes[name] = start(t, ctx, c.nodeSpec(name, append(args, c.nodeFlags...)))
		addrs = append(addrs, addr)
	}

	args := []string{"gateway", "--providers", strings.Join(addrs, ","), "--certs", filepath.Join(certs, "gw"),
		"--nbd", "127.0.0.1:0", "--iscsi", "127.0.0.1:0", "--admin", "127.0.0.1:0", "--epoch", "200ms"}
	for _, v := range crashVolumes {
		args = append(args, "--volume", v+":32M")
	}

	c.gateway = start(t, ctx, c.spec("gateway", args))
}

// placeOf returns a node's listen address, advertised address and admin address.
func (c *cluster) placeOf(t *testing.T, name string) (listen, addr, admin string) {
	t.Helper()
	switch {
	case c.net != nil && c.proxies != nil:
		return "127.0.0.1:8482", c.behindProxy(t, name, c.net.Address(name)+":8481", "127.0.0.1:8482"), c.net.Address(name) + ":0"
	case c.net != nil:
		addr = c.net.Address(name) + ":8481"
		return addr, addr, c.net.Address(name) + ":0"
	}

	listen = testenv.Address(t)
	if addr = listen; c.proxies != nil {
		addr = c.behindProxy(t, name, "127.0.0.1:0", listen)
	}
	return listen, addr, "127.0.0.1:0"
}

func (c *cluster) nodeSpec(name string, args []string) harness.Spec {
	s := c.spec(name, args)
	if c.net != nil {
		words := c.net.On(name, append([]string{weirBinary}, args...)...)
		s.Binary, s.Args = words[0], words[1:]
	}
	return s
}

func (c *cluster) spec(name string, args []string) harness.Spec {
	s := harness.Spec{
		Binary: cmp.Or(c.binary, weirBinary),
		Args:   args,
		Data:   filepath.Join(c.dir, name),
		Log:    filepath.Join(c.dir, name+".log"),
	}
	if c.clocks {
		s.Env = []string{"WEIR_TEST_CLOCK=" + c.clockFile(name)}
	}
	return s
}

// leader waits until a running node is the leader, and returns its name.
func (c *cluster) leader(t *testing.T, ctx context.Context) string {
	t.Helper()
	name := ""
	testenv.Eventually(t, "a leader that lives", func() error {
		status, err := c.gateway.Client.Cluster(ctx)
		if err != nil {
			return err
		}
		for _, n := range status.Nodes {
			if n.Leader && c.nodes[n.Name] != nil && c.nodes[n.Name].Alive() {
				name = n.Name
				return nil
			}
		}
		return fmt.Errorf("nodes %+v", status.Nodes)
	})

	return name
}

// Three providers lose their leader and then a follower while hosts write. Hosts notice nothing,
// every committed point survives, and the standby disks on the nodes catch up with the volumes
// (guarantees G4, G10).
//
//weir:extra
func TestCluster(t *testing.T) {
	rng := newRand(t)
	ctx := testContext(t, 4*time.Minute+time.Duration(*clusterRounds)*time.Minute)
	lap := stopwatch(t)
	c := startCluster(t, ctx)
	lap("start")

	disks := map[string]string{}
	for _, name := range nodeNames {
		place := filepath.Join(c.dir, "disk-"+name)
		_, err := c.gateway.Client.AddDisk(ctx, api.DiskAdd{Volume: "a", Kind: "raw", Place: place, Node: name})
		if err != nil {
			t.Fatal(err)
		}
		disks[name] = place
	}

	h := stamp.NewHistory(rng.Uint64())
	devs, numbers, closeAll := connections(t, ctx, c.gateway)
	defer closeAll()

	working, stop := context.WithCancel(ctx)
	defer stop()

	ended := make(chan error, 1)
	go func() {
		w := stamp.Workload{
			Seed:     rng.Uint64(),
			InFlight: 8,
			Blocks:   crashVolumeBytes / stamp.BlockSize,
			Pause:    10 * time.Millisecond,
		}
		ended <- w.Run(working, h, devs, numbers)
	}()

	for round := range *clusterRounds {
		testenv.Progress(t, "round %d", round)
		c.lose(t, ctx, c.leader(t, ctx), fmt.Sprintf("leader-%d", round))
		lap("leader lost")
		c.lose(t, ctx, c.follower(t, ctx, rng), fmt.Sprintf("follower-%d", round))
		lap("follower lost")
	}

	stop()
	if err := <-ended; err != nil {
		t.Fatalf("a host saw an error: %v", err)
	}
	if err := h.Check(stateOf(t, h, c.gateway), stamp.ProcessDeath()); err != nil {
		t.Error(err)
	}

	lap("read and check")
	waitDisks(t, ctx, c.gateway, crashVolumes...)
	lap("wait for the disks")

	for _, place := range disks {
		sameAsVolume(t, c.gateway, "a", place)
	}

	lap("compare bytes")
	verified(t, ctx, c.gateway)
	lap("weir verify")
}

// follower returns a random node other than the leader.
func (c *cluster) follower(t *testing.T, ctx context.Context, rng *rand.Rand) string {
	t.Helper()
	leader := c.leader(t, ctx)
	others := slices.DeleteFunc(slices.Clone(c.names), func(name string) bool { return name == leader })
	return others[rng.IntN(len(others))]
}

// lose commits a point and kills a node. It waits for more commits, checks that the point still
// exists, and restarts the node.
func (c *cluster) lose(t *testing.T, ctx context.Context, name, point string) {
	t.Helper()
	snapshot, err := c.gateway.Client.CreateSnapshot(ctx, c.group(t, ctx).Name, point)
	if err != nil {
		t.Fatal(err)
	}
	if err := c.nodes[name].Kill(); err != nil {
		t.Fatal(err)
	}

	testenv.Progress(t, "killed %s, newest point %d", name, snapshot.Point.End)
	testenv.Eventually(t, "points committed without "+name, func() error {
		if end := c.group(t, ctx).Committed.End; end < snapshot.Point.End+200 {
			return fmt.Errorf("newest point %d", end)
		}
		return nil
	})

	kept, err := c.gateway.Client.Snapshots(ctx, c.group(t, ctx).Name)
	if err != nil {
		t.Fatal(err)
	}

	found := false
	for _, s := range kept {
		found = found || s.Name == point && s.Point.Digest == snapshot.Point.Digest
	}

	if !found {
		t.Fatalf("point %s %+v is gone; there are %+v", point, snapshot.Point, kept)
	}

	next, err := c.nodes[name].Restart(ctx)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { checkEnd(t, next) })
	c.nodes[name] = next
}

func (c *cluster) group(t *testing.T, ctx context.Context) api.Group {
	t.Helper()
	status, err := c.gateway.Client.Status(ctx)
	if err != nil {
		t.Fatal(err)
	}
	if len(status.Groups) != 1 {
		t.Fatalf("the gateway has %d groups, want 1", len(status.Groups))
	}
	return status.Groups[0]
}
