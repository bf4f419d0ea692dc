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
	"syscall"
	"testing"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/tests/harness"
	"github.com/weirstor/weir/tests/stamp"
	"github.com/weirstor/weir/tests/testenv"
)

var (
	nemesisRounds = flag.Int("nemesis-rounds", 30, "rounds of the nemesis test, each with one fault")
	nemesisOnly   = flag.String("nemesis-only", "", "do only harm whose name has this in it")
)

// nemesis does harm to a cluster of providers and a gateway, and knows what must have survived it.
type nemesis struct {
	*cluster
	small   string // node whose disk is a small one; empty: none
	rng     *rand.Rand
	history *stamp.History
	points  map[string]api.Point // by name, all that were ever committed
	took    bool                 // the harm of this round was seen to be done

	nodeClockJumped bool
}

// tookEffect notes that harm was seen to be done, not only ordered.
func (n *nemesis) tookEffect() { n.took = true }

// fault is one kind of harm. It returns when the harm is over; the processes run again then.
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

// TestNemesis lets a stamped workload run while processes are killed and paused, connections are reset, the network is
// parted, a disk fills, stored bits flip, and a node loses what it has stored, or goes back. After each round the volumes hold a prefix of the writes with all that was
// acknowledged, every point that was committed before the fault is there, once, and reads as a prefix with all that was
// answered before it was made, points are in the order of their times; in the end both sides and the disks are equal (guarantees
// G1 to G5, G9). As root it has three nodes and then five, each on a machine of its own, made of network namespaces; else
// three, and only the harm to connections that a proxy can do, and none to disks. A round in which no harm was seen fails.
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
	few, many := dealt, []fault(nil) // what is done to three nodes, and to five
	if fiveNodes {
		few, many = parted(dealt)
	}
	done := map[string]int{}
	defer func() { t.Logf("harm done: %v", done) }()
	whole := t.Run("three", func(t *testing.T) { nemesisRun(t, rng, net, five[:3], few, done) })
	if whole && len(many) > 0 {
		t.Run("five", func(t *testing.T) { nemesisRun(t, rng, net, five, many, done) })
	}
}

// parted gives a third of the harm to three nodes, none of it such that takes five.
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

// deal returns harm for so many rounds, in random order: all kinds before one comes again.
func deal(rng *rand.Rand, kinds []fault, rounds int) []fault {
	var out []fault
	for len(out) < rounds {
		for _, k := range rng.Perm(len(kinds)) {
			out = append(out, kinds[k])
		}
	}
	return out[:rounds]
}

// nemesisRun does harm to a cluster of these nodes, one round for each fault, and counts what was done.
func nemesisRun(t *testing.T, rng *rand.Rand, net *harness.Network, names []string, faults []fault, done map[string]int) {
	if len(faults) == 0 {
		return
	}
	ctx := testContext(t, 4*time.Minute+time.Duration(len(faults))*2*time.Minute)
	n := &nemesis{rng: rng, history: stamp.NewHistory(rng.Uint64()), points: map[string]api.Point{}, cluster: &cluster{
		dir: t.TempDir(), names: names, net: net, proxies: map[string]*harness.Proxy{}, clocks: true,
	}}
	if net != nil {
		n.small = names[2]
		memoryDisk(t, ctx, filepath.Join(n.dir, n.small))
	}
	for _, name := range append(slices.Clone(names), gatewayClock) {
		n.setClock(t, name, 0)
	}
	n.start(t, ctx)
	weir(t, ctx, n.gateway, "snapshot", "retention", "a", "--keep-last", "20") // so that points go while a node catches up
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

// addDisks has a disk follow volume a at each node whose disk is not a small one. A node that has lost what it knew of its disk compares all of it.
func (n *nemesis) addDisks(t *testing.T, ctx context.Context) []string {
	t.Helper()
	var places []string
	for _, name := range n.names {
		if name == n.small {
			continue
		}
		place := filepath.Join(n.dir, "disk-"+name)
		if _, err := n.gateway.Client.AddDisk(ctx, api.DiskAdd{Volume: "a", Kind: "raw", Place: place, Node: name, Policy: "resync"}); err != nil {
			t.Fatal(err)
		}
		places = append(places, place)
	}
	return places
}

// round makes a point, does one kind of harm under load, and checks what is left.
func (n *nemesis) round(t *testing.T, ctx context.Context, round int, f fault) {
	t.Helper()
	working, stop := context.WithCancel(ctx)
	defer stop()
	devs, numbers, closeAll := connections(t, ctx, n.gateway)
	defer closeAll()
	ended := make(chan error, 1)
	go func() {
		w := stamp.Workload{Seed: n.rng.Uint64(), InFlight: 4, Blocks: crashVolumeBytes / stamp.BlockSize, Pause: 10 * time.Millisecond}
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
	waitDisks(t, ctx, n.gateway, "a")
	n.checkPoints(t, ctx)
	if err := n.history.Check(n.stateAt(t, name), stamp.AtLeast(before)); err != nil {
		t.Fatalf("after %s: point %s: %v", f.name, name, err)
	}
	n.history.Continue(now)
}

// advance waits until so many more sequences are committed.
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

// checkPoints holds the kept points to those that were made: none is missing, none is there twice.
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

// again brings a node back that was killed.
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

// pause stops a node until the others go on without it.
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

// standsStill looks into the status of a process (proc(5)).
func standsStill(pid int) error {
	b, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", pid))
	if err == nil && !strings.Contains(string(b), "State:\tT") {
		err = fmt.Errorf("process %d goes on: %.60s", pid, b)
	}
	return err
}

// reset ends all connections of a node with a reset (ss(8), -K), some times.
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
