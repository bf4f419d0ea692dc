package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/target/backoff"
	"github.com/weirstor/weir/tests/harness"
)

// distantLine has no loss, so that only the waiting for answers shows.
var distantLine = wanLine{"Distant", harness.LineShape{Mbit: 100, RoundTrip: 80 * ms, Queue: 50 * ms}, 1500}

const (
	largeFileBytes = 40 << 20  // on distantLine
	spareBytes     = 216 << 20 // of a volume, beside its large file
)

// wayBackRounds lists the lines of the job. Those of one round are measured at the same time, each in
// its own network, because they hardly load the processor.
var wayBackRounds = [][]wanLine{{dslLine, mobileLine}, {vpnLine}, {longLine}, {distantLine}}

// measureWayBack times the operations that bring data from the provider to a gateway.
func measureWayBack(ctx context.Context, o options) (string, error) {
	const job = "way-back"
	if harness.InHub(secondaryMachine) != nil {
		return inNetwork(ctx, o, job, measureWayBackOnLine)
	}

	pattern, err := regexp.Compile(o.cells)
	if err != nil {
		return "", err
	}

	var b strings.Builder
	fmt.Fprintf(&b, "`go run ./tests/bench -seconds %d %s`, %s\n\n", o.seconds, job, machine())
	head(&b, "operation", "seconds", "round trips", "on the line, MB", "the rate allows, s", "time ÷ allowed")
	fmt.Print(b.String())

	for _, lines := range wayBackRounds {
		rows, errs := make([]string, len(lines)), make([]error, len(lines))
		var measuring sync.WaitGroup
		for i, line := range lines {
			if pattern.MatchString(line.name) {
				alone := o
				alone.cells = line.name
				measuring.Go(func() { rows[i], errs[i] = inNetwork(ctx, alone, job, measureWayBackOnLine) })
			}
		}

		measuring.Wait()
		if err := errors.Join(errs...); err != nil {
			return "", err
		}
		b.WriteString(strings.Join(rows, ""))
	}

	return b.String(), nil
}

// measureWayBackOnLine returns the rows of the line whose name is o.cells.
func measureWayBackOnLine(ctx context.Context, o options, network *harness.Network) (string, error) {
	lines := slices.Concat(wayBackRounds...)
	i := slices.IndexFunc(lines, func(l wanLine) bool { return l.name == o.cells })
	if i < 0 {
		return "", fmt.Errorf("no line is called %q", o.cells)
	}

	o.network = network
	line := lines[i]
	var rows strings.Builder
	err := line.with(ctx, o, cubic, func(open openLine) error {
		sites, err := newScriptedSites(ctx, o)
		if err != nil {
			return err
		}

		w := &wayBack{scriptedSites: sites, line: line, open: open, table: &rows}
		if line == distantLine {
			w.measureFiles()
		} else {
			w.measureBulk(int64(line.shape.Mbit*1e6/8) * int64(o.seconds))
		}
		return errors.Join(w.err, w.close())
	})
	if err != nil {
		return "", fmt.Errorf("%s: %w", line, err)
	}
	return rows.String(), nil
}

// wayBack measures the rows of one line. The volume v has the snapshot a, which holds the directory
// tree in an ext4 file system.
type wayBack struct {
	*scriptedSites
	line  wanLine
	open  openLine
	table *strings.Builder

	volumeBytes int64
}

// measureBulk brings a file of the given size back in each way. The failback comes last, because it
// needs a failover.
func (w *wayBack) measureBulk(bytes int64) {
	w.setUp(bytes)
	w.getLargeFile(bytes)

	w.measure("Export", bytes, func() { w.weir("gw1", "snapshot", "export", "v@a", w.path("export.raw")) })
	w.expectImage(w.path("export.raw"))
	w.run("rm", w.path("export.raw"))

	w.revert(bytes)

	w.do(func() error { return w.daemons["gw1"].Kill() })
	w.run("rm", "-r", w.path("gw1"))
	w.startHome()
	w.weir("gw1", "cluster", "status") // the new gateway has reached the node
	w.timeOperation("Restore of a group", bytes, func() { w.weir("gw1", "group", "restore", "main", "--from", "gw1/main") })
	w.expectImage(w.uri("v"))

	w.wipe()
	w.failBack(bytes)
}

// revert adds two rows, because hosts can attach the volume before the command has ended.
func (w *wayBack) revert(bytes int64) {
	var began time.Time
	w.measure("Revert, until the standby disk has it", bytes, func() {
		began = time.Now()
		w.weir("gw1", "restore", "v", "--at", "a", "--yes")
	})

	took := w.timeOfEvent("revert.done").Sub(began).Seconds()
	w.addRow("Revert, until hosts can attach", took, noFigure, w.secondsFor(bytes), w.ratio(took, bytes))

	w.expectImage(w.uri("v"))
	w.weir("gw1", "wait", "v")
}

// timeOfEvent returns when the home gateway has first published an event of the given kind.
func (w *wayBack) timeOfEvent(kind string) (at time.Time) {
	w.do(func() error {
		ctx, cancel := context.WithTimeout(w.ctx, time.Minute)
		defer cancel()

		err := w.daemons["gw1"].Client.Events(ctx, func(e api.Event) {
			if e.Kind == kind && at.IsZero() {
				at = e.Time
				cancel()
			}
		}, nil)
		if at.IsZero() {
			return errors.Join(fmt.Errorf("the gateway has no event %s", kind), err)
		}
		return nil
	})
	return at
}

// failBack writes the image at the standby site, and times its copy to the home site.
func (w *wayBack) failBack(bytes int64) {
	const standbyNBD = "127.0.0.1:10809" // on the other machine
	portal := w.network.Address(secondaryMachine) + ":3260"
	w.startAcrossLink("gw2", portal, "gateway", "--providers", w.nodeAddress(), "--nbd", standbyNBD, "--iscsi", portal)
	w.serveAtStandby(w.path("standby.raw"))
	w.write("gw2", "nbd://"+standbyNBD+"/v")

	w.weir("p1", "failback", "v", "--hold")
	w.weir("gw1", "failback", "v", "--dry-run") // the idle gateway has noticed the failover
	w.timeOperation("Failback", bytes, func() { w.weir("gw1", "failback", "v", "--yes") })
	w.weir("p1", "failback", "v")
	w.expectImage(w.uri("v"))
}

func (w *wayBack) measureFiles() {
	source := filepath.Join(strings.TrimSpace(w.run("go", "env", "GOROOT")), "src")
	w.run("mkdir", w.path("tree"))
	w.run("cp", "-r", "--no-preserve=mode", source+"/net", source+"/crypto", w.path("tree"))
	w.setUp(largeFileBytes)
	w.weir("gw1", "snapshot", "create", "v@wiped")

	w.measure("List a directory", 0, func() { w.expectOutput("server.go", "snapshot", "ls", "v@a", "/net/http") })
	w.measure("Find a file", 0, func() { w.expectOutput("v@", "snapshot", "find", "v", "/net/http/server.go") })
	w.measure("Get small files", 0, func() { w.weir("gw1", "snapshot", "get", "v@a", "/crypto", "--out", w.path("got")) })
	w.run("diff", "-rq", w.path("tree/crypto"), w.path("got"))
	w.getLargeFile(0)
	w.measure("Compare two snapshots", 0, func() { w.expectOutput("/large", "snapshot", "diff", "v@a", "v@wiped") })

	w.do(w.readAsHost)
	w.cutOver()
}

// readAsHost mounts the snapshot, and reads the small files in the order of their directories.
func (w *wayBack) readAsHost() error {
	w.restartHome()
	host, err := harness.Attach(w.ctx, w.uri("v@a"), "--readonly")
	if err != nil {
		return errors.Join(w.err, err)
	}

	w.timeOperation("A host mounts a snapshot and reads small files", 0, func() {
		w.run("mount", "-o", "ro,noload", host.Device(), host.Dir)
		w.run("tar", "-C", host.Dir, "-cf", w.path("read.tar"), "crypto")
	})
	w.run("diff", "-rq", w.path("tree/crypto"), filepath.Join(host.Dir, "crypto"))
	return errors.Join(w.err, host.Close())
}

// cutoverHost keeps a point under way, as a host that is in use does.
var cutoverHost = cell{"light", []string{"--rw=randwrite", "--bs=4k", "--iodepth=1", "--rate_iops=50", "--size=64m"}}

// cutOver adds a row for the time during which a cutover holds the writes of a host.
func (w *wayBack) cutOver() {
	w.write("gw1", w.uri("v"))
	w.weir("gw1", "migrate", "start", "v", "--wait")

	var m api.Migration
	w.do(func() error {
		return w.open.limited(func(ctx context.Context) (err error) {
			defer startLoad(ctx, w.uri("v"), cutoverHost)()
			if err := backoff.Sleep(ctx, 3*time.Second); err != nil {
				return err
			}

			m, err = w.daemons["gw1"].Client.Cutover(ctx, "main", nil)
			return err
		})
	})

	w.run("qemu-img", "compare", "-U", "-f", "raw", "-F", "raw", w.uri("v"), w.path("standby.raw"))
	w.do(func() error {
		if _, differs := harness.Run(w.ctx, "cmp", w.path("image.raw"), w.path("standby.raw")); differs == nil {
			return errors.New("the host has not written before the cutover")
		}
		return nil
	})

	w.addRow("A cutover holds the writes of a host", m.Downtime, noFigure, noFigure, noFigure)
}

// setUp adds a large file of random data to the tree, replicates the tree's image, and creates the
// snapshot. It then wipes the volume, so that the gateway has none of the content.
func (w *wayBack) setUp(fileBytes int64) {
	w.volumeBytes = (fileBytes*9/8 + spareBytes) &^ (1<<20 - 1)
	w.run("mkdir", "-p", w.path("tree"))
	w.do(func() error { return makeRandom(w.ctx, w.path("tree/large"), fileBytes) })
	w.run("mke2fs", "-q", "-t", "ext4", "-b", "4096", "-d", w.path("tree"), w.path("image.raw"), fmt.Sprint(w.volumeBytes/4096))

	w.startAcrossLink("p1", w.nodeAddress(), "provider", "--listen", w.nodeAddress(), "--bootstrap")
	w.startHome()
	w.weir("gw1", "volume", "create", "v", fmt.Sprint(w.volumeBytes))
	w.weir("gw1", "disk", "add", "v", "raw", w.path("standby.raw"), "--node", "p1")

	w.write("gw1", w.uri("v"))
	w.weir("gw1", "snapshot", "create", "v@a")
	w.wipe()
}

func (w *wayBack) nodeAddress() string { return w.network.Address(secondaryMachine) + ":8481" }

// homeNBD is in the job's own network namespace, so the port is free.
const homeNBD = "127.0.0.1:10809"

func (w *wayBack) uri(export string) string { return "nbd://" + homeNBD + "/" + export }

func (w *wayBack) startHome() {
	w.start("gw1", "gateway", "--providers", w.nodeAddress(), "--nbd", homeNBD, "--iscsi", "off")
}

// restartHome empties the gateway's caches, and gives it new connections.
func (w *wayBack) restartHome() {
	w.do(func() error { return w.daemons["gw1"].Stop() })
	w.startHome()
	w.weir("gw1", "wait", "v")
}

// write copies the image to the empty volume at a gateway, and waits until the provider has it.
func (w *wayBack) write(gateway, uri string) {
	w.runAt(gateway, "nbdcopy", "--flush", "--destination-is-zero", w.path("image.raw"), uri)
	w.weir(gateway, "wait", "v")
}

func (w *wayBack) wipe() {
	w.run("qemu-io", "-f", "raw", "-c", fmt.Sprint("write -z -u 0 ", w.volumeBytes), w.uri("v"))
	w.weir("gw1", "wait", "v")
}

func (w *wayBack) getLargeFile(bytes int64) {
	w.measure("Get a large file", bytes, func() { w.weir("gw1", "snapshot", "get", "v@a", "/large", "--out", w.path("large")) })
	w.run("cmp", w.path("tree/large"), w.path("large"))
	w.run("rm", w.path("large"))
}

// expectImage fails unless a file or an NBD export has the image's content.
func (w *wayBack) expectImage(place string) {
	w.run("qemu-img", "compare", "-U", "-f", "raw", "-F", "raw", w.path("image.raw"), place)
}

// expectOutput runs a command at the home gateway, and fails unless it prints want.
func (w *wayBack) expectOutput(want string, args ...string) {
	output := w.weir("gw1", args...)
	if w.err == nil && !strings.Contains(output, want) {
		w.err = fmt.Errorf("weir %s does not print %q:\n%s", strings.Join(args, " "), want, output)
	}
}

// measure is like timeOperation, with a restarted gateway.
func (w *wayBack) measure(name string, bytes int64, operation func()) {
	w.restartHome()
	w.timeOperation(name, bytes, operation)
}

// timeOperation runs an operation on the limited line, and adds its row. bytes is the size of its
// content. If that is 0, the row has the time for the bytes on the line instead, and no ratio.
func (w *wayBack) timeOperation(name string, bytes int64, operation func()) {
	w.run("sync") // so that the disk has no work left from the preparation

	before, began := w.open.bytes(), time.Now()
	w.do(func() error {
		return w.open.limited(func(context.Context) error {
			operation()
			return w.err
		})
	})
	took, carried := time.Since(began).Seconds(), w.open.bytes()-before

	megabytes := fmt.Sprintf("%.1f", float64(carried)/1e6)
	if bytes == 0 {
		w.addRow(name, took, megabytes, w.secondsFor(carried), noFigure)
		return
	}
	w.addRow(name, took, megabytes, w.secondsFor(bytes), w.ratio(took, bytes))
}

// allowed returns the seconds that the line's rate needs for some bytes.
func (w *wayBack) allowed(bytes int64) float64 { return float64(bytes) * 8e-6 / w.line.shape.Mbit }

func (w *wayBack) secondsFor(bytes int64) string { return fmt.Sprintf("%.1f", w.allowed(bytes)) }

func (w *wayBack) ratio(seconds float64, bytes int64) string {
	return fmt.Sprintf("%.2f", seconds/w.allowed(bytes))
}

func (w *wayBack) addRow(name string, seconds float64, rest ...string) {
	if w.err != nil {
		return
	}

	trips := seconds / w.line.shape.RoundTrip.Seconds()
	cells := append([]string{name + ", " + w.line.String(), fmt.Sprintf("%.1f", seconds), fmt.Sprintf("%.0f", trips)}, rest...)
	row(w.table, cells)
	fmt.Fprintln(os.Stderr, strings.Join(cells, " | "))
}
