package system

import (
	"cmp"
	"context"
	"errors"
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/target/backoff"
	"github.com/weirstor/weir/tests/harness"
	"github.com/weirstor/weir/tests/stamp"
	"github.com/weirstor/weir/tests/testenv"
)

var (
	nemesisRounds = flag.Int("nemesis-rounds", 30, "rounds of the nemesis test, each with one fault")
	nemesisOnly   = flag.String("nemesis-only", "", "do only harm whose name has this in it")
)

// nemesis injects faults into a cluster of providers and a gateway, and tracks the data that must
// survive them.
type nemesis struct {
	*cluster
	small   string // the node with a small disk, if any
	rng     *rand.Rand
	history *stamp.History
	points  map[string]api.Point // all points ever committed, by name
	took    bool                 // this round's fault had an observed effect

	nodeClockJumped bool
}

// tookEffect records that the fault was observed to take effect, not only requested.
func (n *nemesis) tookEffect() { n.took = true }

// fault is one kind of failure. Its do function returns when the failure is over and all processes
// are running again.
type fault struct {
	name string
	do   func(n *nemesis, t *testing.T, ctx context.Context)
}

var faults = []fault{
	{"kill the leader", func(n *nemesis, t *testing.T, ctx context.Context) { n.killNode(t, ctx, n.leader(t, ctx)) }},
	{"kill a follower", func(n *nemesis, t *testing.T, ctx context.Context) { n.killNode(t, ctx, n.follower(t, ctx, n.rng)) }},
	{"pause the leader", func(n *nemesis, t *testing.T, ctx context.Context) { n.pause(t, ctx, n.leader(t, ctx)) }},
	{"pause a follower", func(n *nemesis, t *testing.T, ctx context.Context) { n.pause(t, ctx, n.follower(t, ctx, n.rng)) }},
	{"kill the gateway", func(n *nemesis, t *testing.T, ctx context.Context) { n.killGateway(t, ctx) }},
	{"kill the gateway and the leader", func(n *nemesis, t *testing.T, ctx context.Context) {
		leader := n.leader(t, ctx)
		if err := n.nodes[leader].Kill(); err != nil {
			t.Fatal(err)
		}
		n.killGateway(t, ctx)
		n.again(t, ctx, leader)
	}},
}

// TestNemesis runs a stamped workload while processes are killed and paused, connections are reset,
// the network is partitioned, a disk fills, stored bits flip, and a node's data is lost or rolled
// back. After each round, the volumes hold a prefix of the writes that includes all acknowledged
// ones. Every point committed before the fault exists exactly once and is a prefix with all writes
// acknowledged before it, and points are in time order. In the end gateway, providers and disks are
// equal (guarantees G1 to G5, G9). As root the test runs three nodes and then five, each in its own
// network namespace. Otherwise it runs three, with no disk faults and only the network faults that
// a proxy can inject. A round fails if its fault had no observed effect.
//
//weir:extra
func TestNemesis(t *testing.T) {
	five := []string{"p1", "p2", "p3", "p4", "p5"}
	net := harness.InHub(five...)
	if net == nil && partsNetworks(t) {
		inNetwork(t, five)
		return
	}

	rng := newRand(t)
	kinds := slices.Concat(faults, wireFaults, clockFaults, folderFaults())
	if net != nil {
		kinds = append(kinds, partFaults...)
	}
	if *nemesisOnly != "" {
		kinds = slices.DeleteFunc(kinds, func(f fault) bool { return !strings.Contains(f.name, *nemesisOnly) })
	}

	fiveNodes := net != nil && !testing.Short()
	if !fiveNodes {
		kinds = slices.DeleteFunc(kinds, func(f fault) bool { return f.name == leaderAndFollower })
	}

	dealt := deal(rng, kinds, *nemesisRounds)
	few, many := dealt, []fault(nil) // the faults for three nodes and for five
	if fiveNodes {
		few, many = parted(dealt)
	}

	done := map[string]int{}
	defer func() { t.Logf("harm done: %v", done) }()

	whole := t.Run("three", func(t *testing.T) { nemesisRun(t, rng, net, five[:3], few, done) })

	// Two clusters share these rounds, because a node that has lost its data copies a point for
	// each earlier round.
	for part := range slices.Chunk(many, max(1, (len(many)+1)/2)) {
		whole = whole && t.Run("five", func(t *testing.T) { nemesisRun(t, rng, net, five, part, done) })
	}
}

// parted assigns a third of the faults to the three-node cluster, excluding those that need five
// nodes.
func parted(dealt []fault) (three, five []fault) {
	for _, f := range dealt {
		if len(three) < len(dealt)/3 && f.name != leaderAndFollower {
			three = append(three, f)
		} else {
			five = append(five, f)
		}
	}
	return three, five
}

// deal returns one fault per round in random order. Every kind occurs before any repeats.
func deal(rng *rand.Rand, kinds []fault, rounds int) []fault {
	var out []fault
	for len(out) < rounds {
		for _, k := range rng.Perm(len(kinds)) {
			out = append(out, kinds[k])
		}
	}
	return out[:rounds]
}

// nemesisRun runs one round per fault on a cluster of the named nodes, and counts the faults in
// done.
func nemesisRun(t *testing.T, rng *rand.Rand, net *harness.Network, names []string, faults []fault, done map[string]int) {
	if len(faults) == 0 {
		return
	}

	ctx := testContext(t, 4*time.Minute+time.Duration(len(faults))*2*time.Minute)

	n := &nemesis{
		rng:     rng,
		history: stamp.NewHistory(rng.Uint64()),
		points:  map[string]api.Point{},
		cluster: &cluster{
			dir:     t.TempDir(),
			names:   names,
			net:     net,
			proxies: map[string]*harness.Proxy{},
			clocks:  true,
		},
	}

	if net != nil {
		n.small = names[2]
		memoryDisk(t, ctx, filepath.Join(n.dir, n.small))
	}

	for _, name := range append(slices.Clone(names), gatewayClock) {
		n.setClock(t, name, 0)
	}

	n.start(t, ctx)

	// Points must expire while a node catches up. Only a node accepts such a short rule.
	weir(t, ctx, n.gateway, "wait", "a")
	awaitSuccess(t, n.nodes[names[0]], "snapshot", "retention", "a", "--keep-last", "20",
		"--keep-journal", "0", "--keep-minutely", "0", "--keep-hourly", "0", "--keep-daily", "0", "--yes")
	disks := n.addDisks(t, ctx)

	for round, f := range faults {
		began := time.Now()
		testenv.Progress(t, "round %d: %s", round, f.name)
		n.round(t, ctx, round, f)
		done[f.name]++
		t.Logf("round %d: %s: %.1f s", round, f.name, time.Since(began).Seconds())
	}

	testenv.Progress(t, "the last comparison")
	waitDisks(t, ctx, n.gateway, crashVolumes...)
	for _, disk := range disks {
		sameAsVolume(t, n.gateway, "a", disk)
	}

	verified(t, ctx, n.gateway)
	testenv.Eventually(t, "all nodes have all points", func() error { return n.nothingLacks(ctx) })
}

func (n *nemesis) nothingLacks(ctx context.Context) error {
	status, err := n.gateway.Client.Cluster(ctx)
	for _, f := range status.Faults {
		if f.Kind == api.FaultNodeLacks {
			return errors.New(f.Reason)
		}
	}
	return err
}

// addDisks adds a standby disk for volume a on each node except the small one. A node that loses
// its record of the disk compares the whole disk.
func (n *nemesis) addDisks(t *testing.T, ctx context.Context) []string {
	t.Helper()
	var places []string
	for _, name := range n.names {
		if name == n.small {
			continue
		}

		place := filepath.Join(n.dir, "disk-"+name)
		if _, err := n.gateway.Client.AddDisk(ctx, api.DiskAdd{
			Volume: "a",
			Kind:   "raw",
			Place:  place,
			Node:   name,
			Policy: "resync",
		}); err != nil {
			t.Fatal(err)
		}

		places = append(places, place)
	}

	return places
}

// round creates a point, injects one fault under load, and checks the result.
func (n *nemesis) round(t *testing.T, ctx context.Context, round int, f fault) {
	t.Helper()
	working, stop := context.WithCancel(ctx)
	defer stop()

	devs, numbers, closeAll := connections(t, ctx, n.gateway)
	defer closeAll()

	ended := make(chan error, 1)
	go func() {
		w := stamp.Workload{
			Seed:     n.rng.Uint64(),
			InFlight: 4,
			Blocks:   crashVolumeBytes / stamp.BlockSize,
			Pause:    10 * time.Millisecond,
		}
		ended <- w.Run(working, n.history, devs, numbers)
	}()

	n.advance(t, ctx, 100)
	before := n.history.Now()
	name := fmt.Sprintf("round-%d", round)
	made, err := n.gateway.Client.CreateSnapshot(ctx, "main", name)
	if err != nil {
		t.Fatal(err)
	}

	n.points[name] = made.Point
	n.took = false
	f.do(n, t, ctx)

	if !n.took {
		t.Fatalf("%s: nothing of it was seen to happen", f.name)
	}

	stop()
	if err := <-ended; err != nil && !onlyLost(err) {
		t.Fatalf("a host saw an error: %v", err)
	}

	now := stateOf(t, n.history, n.gateway)
	if err := n.history.Check(now, stamp.ProcessDeath()); err != nil {
		t.Fatalf("after %s: the volumes: %v", f.name, err)
	}

	n.awaitDisks(t, ctx)
	n.checkPoints(t, ctx)
	if err := n.history.Check(n.stateAt(t, name), stamp.AtLeast(before)); err != nil {
		t.Fatalf("after %s: point %s: %v", f.name, name, err)
	}

	n.history.Continue(now)
}

// awaitDisks waits for the standby disks. A node that has lost its data first copies every named
// point, which takes minutes on a busy computer. Each copied point therefore counts as progress.
func (n *nemesis) awaitDisks(t *testing.T, ctx context.Context) {
	t.Helper()
	var watcher sync.WaitGroup
	defer watcher.Wait()

	watching, stop := context.WithCancel(ctx)
	defer stop()

	watcher.Go(func() {
		for last := n.copiedPoints(); backoff.Sleep(watching, 2*time.Second) == nil; {
			if copied := n.copiedPoints(); copied > last {
				last = copied
				testenv.Progress(t, "the nodes have copied %d points", copied)
			}
		}
	})

	waitDisks(t, ctx, n.gateway, "a")
}

// copiedPoints returns how many points the nodes have begun to copy from their peers. It reads
// their logs, because the status does not say what a joining node lacks.
func (n *nemesis) copiedPoints() (count int) {
	for _, node := range n.nodes {
		log, _ := os.ReadFile(node.Log) // an unreadable log shows no progress
		count += strings.Count(string(log), "copying a point from a peer")
	}
	return count
}

// advance waits until by more sequence numbers are committed.
func (n *nemesis) advance(t *testing.T, ctx context.Context, by uint64) {
	t.Helper()
	from := n.group(t, ctx).Committed.End
	testenv.Eventually(t, "points are committed", func() error {
		if end := n.group(t, ctx).Committed.End; end < from+by {
			return fmt.Errorf("newest point %d, want %d", end, from+by)
		}
		return nil
	})
}

// stateAt reads the volumes at a point.
func (n *nemesis) stateAt(t *testing.T, point string) stamp.State {
	t.Helper()
	s := stamp.State{}
	for number, name := range crashVolumes {
		c := dialNBD(t, n.gateway, name+"@"+point)
		if err := n.history.ReadState(s, uint32(number), c, c.Size); err != nil {
			t.Fatal(err)
		}
		_ = c.Close()
	}
	return s
}

// checkPoints compares the retained points with those created: none may be missing or duplicated.
func (n *nemesis) checkPoints(t *testing.T, ctx context.Context) {
	t.Helper()
	kept, err := n.gateway.Client.Snapshots(ctx, "main")
	if err != nil {
		t.Fatal(err)
	}

	ends, named := map[string]bool{}, map[string]api.Point{}
	slices.SortFunc(kept, func(a, b api.Snapshot) int { return cmp.Compare(a.Point.End, b.Point.End) })

	for i, s := range kept {
		if i > 0 && !n.mayFollow(kept[i-1].Time, s.Time) {
			t.Fatalf("point %+v is not later than %+v", s, kept[i-1])
		}
		at := fmt.Sprint(s.Point.Timeline, s.Point.End)
		if ends[at] {
			t.Fatalf("point %+v was committed twice", s.Point)
		}
		ends[at] = true
		if s.Name != "" {
			named[s.Name] = s.Point
		}
	}

	for name, want := range n.points {
		if got := named[name]; got.Digest != want.Digest || got.End != want.End || got.Timeline != want.Timeline {
			t.Fatalf("point %s is %+v, was committed as %+v", name, got, want)
		}
	}
}

// again restarts a killed node.
func (n *nemesis) again(t *testing.T, ctx context.Context, name string) {
	t.Helper()
	next, err := n.nodes[name].Restart(ctx)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { checkEnd(t, next) })
	n.nodes[name] = next
}

func (n *nemesis) killNode(t *testing.T, ctx context.Context, name string) {
	t.Helper()
	if err := n.nodes[name].Kill(); err != nil {
		t.Fatal(err)
	}
	n.tookEffect()
	n.advance(t, ctx, 100)
	n.again(t, ctx, name)
}

// pause suspends a node until the others make progress without it.
func (n *nemesis) pause(t *testing.T, ctx context.Context, name string) {
	t.Helper()
	pid := n.nodes[name].PID()
	if err := syscall.Kill(pid, syscall.SIGSTOP); err != nil {
		t.Fatal(err)
	}
	defer func() { _ = syscall.Kill(pid, syscall.SIGCONT) }()
	testenv.Eventually(t, "the node stands still", func() error { return standsStill(pid) })
	n.tookEffect()
	n.advance(t, ctx, 100)
}

// standsStill returns nil if the process is stopped, according to its status file (proc(5)).
func standsStill(pid int) error {
	b, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", pid))
	if err == nil && !strings.Contains(string(b), "State:\tT") {
		err = fmt.Errorf("process %d is not stopped: %.60s", pid, b)
	}
	return err
}

// reset resets all connections of a node several times (ss(8), -K).
func (n *nemesis) reset(t *testing.T, ctx context.Context, name string) {
	t.Helper()
	for range 5 {
		reset, err := n.net.Reset(ctx, name)
		if err != nil {
			t.Fatal(err)
		}
		if reset > 0 {
			n.tookEffect()
		}
		n.advance(t, ctx, 20)
	}
}

func (n *nemesis) killGateway(t *testing.T, ctx context.Context) {
	t.Helper()
	if err := n.gateway.Kill(); err != nil {
		t.Fatal(err)
	}
	n.tookEffect()
	next, err := n.gateway.Restart(ctx)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { checkEnd(t, next) })
	n.gateway = next
}
