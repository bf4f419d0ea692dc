package system

import (
	"context"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/weirstor/weir/intercept/vfs/reserve"
	"github.com/weirstor/weir/replicate/dial"
	"github.com/weirstor/weir/tests/harness"
	"github.com/weirstor/weir/tests/testenv"
)

// lineRig is a gateway and a node at the two ends of a harness.Line. Each volume has its own group.
type lineRig struct {
	t       *testing.T
	ctx     context.Context
	sites   *cluster
	line    *harness.Line
	node    *harness.Daemon // at the far end
	gateway *harness.Daemon
	volumes []string
	random  *rand.ChaCha8
}

// newLineRig returns nil if it has run the test again in a network of its own.
func newLineRig(t *testing.T, shape harness.LineShape, volumes int, flags ...string) *lineRig {
	t.Helper()
	r := newBareLine(t, shape)
	if r != nil {
		r.startNode("--bootstrap")
		r.startGateway(r.node, volumes, flags...)
	}
	return r
}

// newBareLine is newLineRig without any daemon.
func newBareLine(t *testing.T, shape harness.LineShape) *lineRig {
	t.Helper()
	network := harness.InHub("p1")
	if network == nil {
		testenv.NeedRoot(t, "create network namespaces")
		testenv.Need(t, "ip", "nft")
		inNetwork(t, []string{"p1"})
		return nil
	}

	r := &lineRig{
		t:      t,
		ctx:    testContext(t, 10*time.Minute),
		sites:  &cluster{dir: t.TempDir(), net: network},
		random: rand.NewChaCha8([32]byte{}),
	}

	var err error
	r.line, err = network.NewLine(r.ctx, "p1", shape, testenv.Seed(t))
	r.must(err)
	t.Cleanup(func() { r.must(r.line.Close()) })
	return r
}

// startNode starts the node at the far end. Its admin port is reached beside the line.
func (r *lineRig) startNode(flags ...string) {
	if slices.Contains(flags, "--bootstrap") {
		run(r.t, r.ctx, weirBinary, "cluster", "init", "--data", filepath.Join(r.sites.dir, "p1"), "--name", "p1")
	}
	r.node = start(r.t, r.ctx, r.sites.nodeSpec("p1", append([]string{"provider",
		"--listen", harness.FarAddress + ":8481", "--admin", r.sites.net.Address("p1") + ":8480"}, flags...)))
}

func (r *lineRig) token(node *harness.Daemon, role string) string {
	out := run(r.t, r.ctx, weirBinary, "cluster", "token", "--role", role, "--data", node.Data)
	return strings.Fields(out[strings.Index(out, "weir-join-"):])[0]
}

// startGateway starts the gateway at the near end, and returns when node has its empty volumes.
func (r *lineRig) startGateway(node *harness.Daemon, volumes int, flags ...string) {
	t := r.t
	r.gateway = start(t, r.ctx, r.sites.spec("gw", append([]string{"gateway", "--name", "gw", "--token", r.token(node, "gateway"),
		"--admin", "127.0.0.1:0", "--nbd", "127.0.0.1:0", "--iscsi", "off"}, flags...)))

	for i := range volumes {
		name := fmt.Sprintf("v%d", i)
		weir(t, r.ctx, r.gateway, "group", "create", name)
		weir(t, r.ctx, r.gateway, "volume", "create", name, "128M", "--group", name)
		r.volumes = append(r.volumes, name)
	}

	waitDisks(t, r.ctx, r.gateway, r.volumes...)
	testenv.Progress(t, "%d groups are replicated", volumes)
}

func (r *lineRig) must(err error) {
	r.t.Helper()
	if err != nil {
		r.t.Fatal(err)
	}
}

// write gives each volume new content that does not compress. It returns the total bytes.
func (r *lineRig) write(bytesEach int) int64 {
	data := make([]byte, bytesEach)
	for _, name := range r.volumes {
		_, _ = r.random.Read(data) // never fails
		host := dialNBD(r.t, r.gateway, name)
		for off := 0; off < len(data); off += 1 << 20 {
			r.must(host.WriteAt(data[off:min(len(data), off+1<<20)], int64(off), false))
		}
		r.must(host.Flush())
	}
	return int64(bytesEach * len(r.volumes))
}

// awaitBytes returns when the line has carried that many more bytes to the node. No outage may be
// reported meanwhile.
func (r *lineRig) awaitBytes(n int64) {
	r.t.Helper()
	goal := r.line.Out.Bytes.Load() + n
	testenv.Until(r.t, "the line has carried the bytes", func() bool {
		status, err := r.gateway.Client.Status(r.ctx)
		r.must(err)
		if status.Outage.Unreached() {
			r.t.Fatalf("the line is working, but the status says: %s", status.Outage.Text())
		}
		return r.line.Out.Bytes.Load() >= goal
	})
	testenv.Progress(r.t, "the line has carried %d bytes", n)
}

// officeShare starts another computer's upload with cubic. It returns the fraction of the next n
// bytes of the line that this upload gets.
func (r *lineRig) officeShare(n int64) float64 {
	listener, err := r.sites.net.Listen("p1", harness.FarAddress+":0")
	r.must(err)
	defer func() { _ = listener.Close() }()
	sender, err := net.Dial("tcp", listener.Addr().String())
	r.must(err)
	defer func() { _ = sender.Close() }()
	receiver, err := listener.Accept()
	r.must(err)
	defer func() { _ = receiver.Close() }()

	var received atomic.Int64
	go func() { _, _ = io.Copy(sender, rand.NewChaCha8([32]byte{})) }()
	go func() {
		for err := error(nil); err == nil; {
			var part int64
			part, err = io.CopyN(io.Discard, receiver, 16<<10)
			received.Add(part)
		}
	}()

	r.awaitBytes(n)
	share := float64(received.Load()) / float64(n)
	r.t.Logf("the other upload got %.2f of the bytes", share)
	return share
}

// Thirty groups send a backlog under a limit, and over a thin line with a deep queue. They open no
// connections of their own, and send nothing twice.
//
//weir:full-only
func TestManyGroupsShareTheLine(t *testing.T) {
	fast := harness.LineShape{Mbit: 20, RoundTrip: 30 * time.Millisecond, Queue: time.Second}
	r := newLineRig(t, fast, 30, "--limit", "3Mbit")
	if r == nil {
		return
	}

	for _, mbit := range []float64{6, 2} {
		r.line.Set(harness.LineShape{Mbit: mbit, RoundTrip: fast.RoundTrip, Queue: 2 * time.Second})
		before := r.line.Out.Bytes.Load()
		written := r.write(300 << 10)
		r.awaitBytes(written - (r.line.Out.Bytes.Load() - before))
		waitDisks(t, r.ctx, r.gateway, r.volumes...)

		// The join, the poll of the status, and the groups' two.
		const connectsMax = 4
		carried, connects := r.line.Out.Bytes.Load()-before, r.line.Out.Connects.Load()
		t.Logf("%v Mbit/s: %d bytes for %d, and %d connections", mbit, carried, written, connects)
		if carried > written*115/100 || connects > connectsMax {
			t.Errorf("want at most 1.15 times the bytes, and %d connections", connectsMax)
		}
	}
}

// An upload continues where an outage of 12 seconds has stopped it.
//
//weir:full-only
func TestUploadOutlastsAnOutage(t *testing.T) {
	shape := harness.LineShape{Mbit: 8, RoundTrip: 200 * time.Millisecond, Queue: 200 * time.Millisecond}
	r := newLineRig(t, shape, 1)
	if r == nil {
		return
	}

	before := r.line.Out.Bytes.Load()
	written := r.write(12 << 20)
	r.awaitBytes(5 << 20)
	r.outage(12*time.Second, shape)

	waitDisks(t, r.ctx, r.gateway, r.volumes...)
	if carried := r.line.Out.Bytes.Load() - before; carried > written*115/100 {
		t.Errorf("the line has carried %d bytes for %d", carried, written)
	}
}

// outage cuts the line for a while. It returns when an upload has continued.
func (r *lineRig) outage(length time.Duration, then harness.LineShape) {
	r.line.Set(harness.LineShape{Loss: 1})
	time.Sleep(length)
	r.line.Set(then)

	back, sent := time.Now(), r.line.Out.Bytes.Load()
	for _, bytes := range []int64{32 << 10, 2 << 20} {
		testenv.Until(r.t, "the upload continues", func() bool { return r.line.Out.Bytes.Load() >= sent+bytes })
		r.t.Logf("%d bytes have crossed %.1f s after an outage of %v", bytes, time.Since(back).Seconds(), length)
	}
}

// An upload also continues after an outage that has ended its connection.
//
//weir:full-only
func TestUploadContinuesAfterALongOutage(t *testing.T) {
	shape := harness.LineShape{Mbit: 8, RoundTrip: 40 * time.Millisecond, Queue: 200 * time.Millisecond}
	r := newLineRig(t, shape, 1)
	if r == nil {
		return
	}

	before := r.line.Out.Bytes.Load()
	written := r.write(8 << 20)
	r.awaitBytes(3 << 20)
	r.outage(40*time.Second, shape)

	waitDisks(t, r.ctx, r.gateway, r.volumes...)
	if carried := r.line.Out.Bytes.Load() - before; carried > written+(3<<20) {
		t.Errorf("the line has carried %d bytes for %d", carried, written)
	}
}

// Both ends keep retransmitting during an outage, so that they notice its end soon. If they doubled
// the wait each time, as TCP does, the test would wait for ten minutes.
//
//weir:full-only
func TestRetransmissionsDoNotBackOff(t *testing.T) {
	const retransmissions = 14
	shape := harness.LineShape{Mbit: 8, RoundTrip: 40 * time.Millisecond, Queue: time.Second}
	r := newBareLine(t, shape)
	if r == nil {
		return
	}

	listener, err := r.sites.net.Listen("p1", harness.FarAddress+":0")
	r.must(err)
	defer func() { _ = listener.Close() }()
	near, err := dial.Direct(r.ctx, listener.Addr().String())
	r.must(err)
	accepted, err := listener.Accept()
	r.must(err)
	ends := []net.Conn{near, dial.Accepted(accepted)}

	r.line.Set(harness.LineShape{Loss: 1})
	for _, end := range ends {
		defer func() { _ = end.Close() }()
		_, err := end.Write([]byte("call"))
		r.must(err)
	}
	for _, end := range ends {
		testenv.Until(t, "the data is sent again and again", func() bool {
			return dial.Info(end).Retransmits >= retransmissions
		})
	}

	r.line.Set(shape)
	for _, end := range ends {
		_, err := io.ReadFull(end, make([]byte, len("call")))
		r.must(err)
	}
}

// A node whose disk is full is sent no packs, and gets them when it has space again.
//
//weir:full-only
func TestFullNodeLeavesTheLineIdle(t *testing.T) {
	r := newBareLine(t, harness.LineShape{Mbit: 20, RoundTrip: 20 * time.Millisecond, Queue: 200 * time.Millisecond})
	if r == nil {
		return
	}

	data := filepath.Join(r.sites.dir, "p1")
	r.must(os.Mkdir(data, 0o700))
	r.must(syscall.Mount("weir-test", data, "tmpfs", 0, fmt.Sprintf("size=%d,mode=700", fullNodeBytes)))
	t.Cleanup(func() { r.must(syscall.Unmount(data, syscall.MNT_DETACH)) })
	r.startNode("--bootstrap")
	r.startGateway(r.node, 1)

	// A small epoch is sent with its commit, and a large one in packs. The node keeps enough space
	// for its Raft log, so that it still opens sessions.
	filler := filepath.Join(data, "filler")
	for _, bytes := range []int{200 << 10, 8 << 20} {
		space := reserve.Measure(data)
		run(t, r.ctx, "fallocate", "-l", fmt.Sprint(space.Free-reserve.NewPacks.Leaves(space.Reserve())+(64<<10)), filler)
		r.write(bytes)
		r.awaitRefusals(2)

		before := r.line.Out.Bytes.Load()
		r.awaitRefusals(4)
		carried := r.line.Out.Bytes.Load() - before
		t.Logf("four attempts with %d bytes have cost %d", bytes, carried)
		if carried > 100<<10 {
			t.Error("packs were sent although the node is full")
		}

		r.must(os.Remove(filler))
		waitDisks(t, r.ctx, r.gateway, r.volumes...)
	}
	verified(t, r.ctx, r.gateway)
}

// awaitRefusals returns when n more sessions have ended because the node is full.
func (r *lineRig) awaitRefusals(n int) {
	count := func() int {
		log, err := os.ReadFile(r.gateway.Log)
		r.must(err)
		return len(regexp.MustCompile(`session ended.*(full|no space)`).FindAll(log, -1))
	}
	goal := count() + n
	testenv.Until(r.t, "the node refuses the epoch", func() bool { return count() >= goal })
}

// restart kills a daemon, and starts it again.
func (r *lineRig) restart(d **harness.Daemon) {
	r.must((*d).Kill())
	next, err := (*d).Restart(r.ctx)
	r.must(err)
	r.t.Cleanup(func() { checkEnd(r.t, next) })
	*d = next
}

// Whatever breaks an upload, at most ten seconds of it are sent again.
//
//weir:full-only
func TestBrokenUploadLosesLittle(t *testing.T) {
	const mbit, tenSeconds = 2, 10 * 2e6 / 8
	r := newLineRig(t, harness.LineShape{Mbit: mbit, RoundTrip: 40 * time.Millisecond, Queue: 200 * time.Millisecond}, 1)
	if r == nil {
		return
	}

	for name, interrupt := range map[string]func(){
		"a cut":                    func() { _, err := r.sites.net.Reset(r.ctx, "p1"); r.must(err) },
		"a restart of the node":    func() { r.restart(&r.node) },
		"a restart of the gateway": func() { r.restart(&r.gateway) },
	} {
		// The second write changes the start of the epoch that is being sent.
		before := r.line.Out.Bytes.Load()
		written := r.write(6 << 20)
		r.awaitBytes(4 << 20)
		written += r.write(64 << 10)
		r.awaitBytes(1 << 20)
		interrupt()
		waitDisks(t, r.ctx, r.gateway, r.volumes...)

		extra := r.line.Out.Bytes.Load() - before - written
		t.Logf("%s: %d bytes more than the %d that were written", name, extra, written)
		if extra > tenSeconds {
			t.Errorf("%s has cost more than ten seconds of the line", name)
		}
	}
	verified(t, r.ctx, r.gateway)
}

// joinTwoNodes starts a cluster with one node at each end of the line, and a gateway beside the near
// one. Each pack must reach both nodes.
func (r *lineRig) joinTwoNodes() {
	run(r.t, r.ctx, weirBinary, "cluster", "init", "--data", filepath.Join(r.sites.dir, "p0"), "--name", "p0")
	near := start(r.t, r.ctx, r.sites.spec("p0", []string{"provider", "--bootstrap", "--replicas", "2",
		"--listen", harness.NearAddress + ":8481", "--admin", "127.0.0.1:0"}))
	r.startNode("--name", "p1", "--token", r.token(near, "node"))
	r.startGateway(near, 1)
}

// A backlog that needs more than a minute to pass between two nodes crosses their line once.
//
//weir:full-only
func TestSlowLineBetweenNodes(t *testing.T) {
	r := newBareLine(t, harness.LineShape{Mbit: 2, RoundTrip: 40 * time.Millisecond, Queue: 100 * time.Millisecond, Loss: 0.001})
	if r == nil {
		return
	}
	r.joinTwoNodes()

	before := r.line.Out.Bytes.Load()
	written := r.write(18 << 20)
	r.awaitBytes(written)
	waitDisks(t, r.ctx, r.gateway, r.volumes...)

	log, err := os.ReadFile(r.gateway.Log)
	r.must(err)
	carried, broken := r.line.Out.Bytes.Load()-before, strings.Count(string(log), "session ended")
	t.Logf("%d bytes for %d, and %d sessions have ended", carried, written, broken)
	if carried > written*115/100 || broken > 0 {
		t.Error("want at most 1.15 times the bytes, and one session")
	}
}

// Beside ten groups, another upload gets a quarter of the line, with a short and with a deep queue.
//
//weir:full-only
func TestOfficeKeepsItsShare(t *testing.T) {
	shape := harness.LineShape{Mbit: 20, RoundTrip: 30 * time.Millisecond, Queue: 30 * time.Millisecond}
	r := newLineRig(t, shape, 10)
	if r == nil {
		return
	}

	r.write(16 << 20)
	for _, shape.Queue = range []time.Duration{30 * time.Millisecond, 300 * time.Millisecond} {
		r.line.Set(shape)
		r.awaitBytes(8 << 20)
		if share := r.officeShare(72 << 20); share < 0.25 {
			t.Errorf("with a queue of %v, the other upload got less than a quarter", shape.Queue)
		}
	}
}

// On a line that loses packets, cubic gets a tenth of the rate. Weir uses the rest.
//
//weir:full-only
func TestLossDoesNotCostTheLine(t *testing.T) {
	if allowed, _ := os.ReadFile("/proc/sys/net/ipv4/tcp_available_congestion_control"); !strings.Contains(string(allowed), "bbr") {
		t.Skip("the kernel module tcp_bbr is not loaded")
	}
	r := newLineRig(t, harness.LineShape{Mbit: 20, RoundTrip: 60 * time.Millisecond, Queue: 50 * time.Millisecond, Loss: 0.01}, 1)
	if r == nil {
		return
	}

	r.write(48 << 20)
	r.awaitBytes(4 << 20)
	if share := r.officeShare(24 << 20); share > 0.25 {
		t.Error("Weir has sent less than three times as much as an upload with cubic")
	}
}

// A gateway joins and replicates through a tunnel that drops large packets, and one event says so.
//
//weir:extra
func TestTunnelDropsLargePackets(t *testing.T) {
	r := newLineRig(t, harness.LineShape{Mbit: 20, RoundTrip: 20 * time.Millisecond, Queue: time.Second, MTU: 1420}, 1)
	if r == nil {
		return
	}

	r.write(1 << 20)
	waitDisks(t, r.ctx, r.gateway, r.volumes...)
	r.awaitOneMTUEvent()
}

// The connections that were open before a tunnel began to drop large packets are replaced.
//
//weir:full-only
func TestTunnelBeginsToDropLargePackets(t *testing.T) {
	shape := harness.LineShape{Mbit: 20, RoundTrip: 20 * time.Millisecond, Queue: time.Second}
	r := newLineRig(t, shape, 1)
	if r == nil {
		return
	}

	for _, shape.MTU = range []int{0, 1420} {
		r.line.Set(shape)
		r.write(2 << 20)
		waitDisks(t, r.ctx, r.gateway, r.volumes...)
	}
	r.awaitOneMTUEvent()
}

// An export continues when a tunnel begins to drop the node's large packets.
//
//weir:full-only
func TestTunnelBeginsToDropDuringAnExport(t *testing.T) {
	shape := harness.LineShape{Mbit: 20, RoundTrip: 20 * time.Millisecond, Queue: 200 * time.Millisecond}
	r := newLineRig(t, shape, 1)
	if r == nil {
		return
	}

	// The gateway has other content afterwards, so it must read the point from the node.
	written := r.write(8 << 20)
	weir(t, r.ctx, r.gateway, "snapshot", "create", "v0@before")
	r.write(8 << 20)
	waitDisks(t, r.ctx, r.gateway, r.volumes...)

	before := r.line.Back.Bytes.Load()
	connects := r.line.Out.Connects.Load()
	var tunnel sync.WaitGroup
	defer tunnel.Wait()
	exporting, stop := context.WithCancel(r.ctx)
	defer stop()
	tunnel.Go(func() {
		for exporting.Err() == nil && r.line.Back.Bytes.Load() < before+written/4 {
			time.Sleep(10 * time.Millisecond)
		}
		shape.MTU = 1420
		r.line.Set(shape)
	})

	began := time.Now()
	weir(t, r.ctx, r.gateway, "snapshot", "export", "v0@before", filepath.Join(t.TempDir(), "v0.img"))
	t.Logf("the export took %.1f s and %d new connections", time.Since(began).Seconds(), r.line.Out.Connects.Load()-connects)
	r.awaitOneMTUEvent()
}

func (r *lineRig) awaitOneMTUEvent() {
	testenv.Eventually(r.t, "one event names the MTU", func() error {
		log, err := os.ReadFile(r.gateway.Log)
		if n := strings.Count(string(log), "without reporting its MTU"); err == nil && n != 1 {
			return fmt.Errorf("%d events do", n)
		}
		return err
	})
}
