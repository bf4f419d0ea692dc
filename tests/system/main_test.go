package system

import (
	"bytes"
	"context"
	"flag"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/weirstor/weir/appliance/machine/hostconfig"
	"github.com/weirstor/weir/target/nbd/client"
	"github.com/weirstor/weir/tests/harness"
	"github.com/weirstor/weir/tests/testenv"
)

var (
	rounds        = flag.Int("rounds", 20, "rounds of the tests of crashes and of the order of writes")
	clusterRounds = flag.Int("cluster-rounds", 1, "rounds of the cluster test, each with two kills")
)

// weirBinary is the path of the program under test, built from the working tree.
var weirBinary string

func TestMain(m *testing.M) {
	flag.Parse()
	if testing.Short() {
		useQuickRounds()
	}
	var err error
	if weirBinary, err = harness.Build(context.Background()); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
	os.Exit(m.Run())
}

// useQuickRounds lowers the numbers of rounds for the quick tier, unless the command line sets
// them.
func useQuickRounds() {
	quick := map[string]int{"rounds": 3, "nemesis-rounds": 3, "group-rounds": 2, "goes-on-rounds": 1}
	flag.Visit(func(f *flag.Flag) { delete(quick, f.Name) })
	for name, n := range quick {
		if err := flag.Set(name, strconv.Itoa(n)); err != nil {
			panic(err)
		}
	}
}

// testContext ends with the test, or after limit.
func testContext(t testing.TB, limit time.Duration) context.Context {
	t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), limit)
	t.Cleanup(cancel)
	return ctx
}

// stopwatch returns a function that logs how long a stage took; when a test is slow, the log says
// where.
func stopwatch(t *testing.T) func(stage string) {
	t.Helper()
	last := time.Now()
	return func(stage string) {
		t.Helper()
		testenv.Progress(t, "%s: %.1f s", stage, time.Since(last).Seconds())
		last = time.Now()
	}
}

// progressLog logs each line written to it as test progress.
type progressLog struct {
	t      *testing.T
	source string
	line   string // incomplete
}

func (l *progressLog) Write(p []byte) (int, error) {
	lines := strings.Split(l.line+string(p), "\n")
	for _, line := range lines[:len(lines)-1] {
		testenv.Progress(l.t, "%s: %s", l.source, strings.TrimSpace(line))
	}
	l.line = lines[len(lines)-1]
	return len(p), nil
}

// newRand returns a generator for the random choices of the test.
func newRand(t *testing.T) *rand.Rand {
	t.Helper()
	return rand.New(rand.NewPCG(testenv.Seed(t), 1))
}

// run runs a program that must succeed.
func run(t testing.TB, ctx context.Context, args ...string) string {
	t.Helper()
	out, err := harness.Run(ctx, args...)
	if err != nil {
		t.Fatal(err)
	}
	return out
}

// upSpec describes `weir up` with free ports and the flags given.
func upSpec(t testing.TB, flags ...string) harness.Spec {
	t.Helper()
	dir := t.TempDir()
	args := []string{"up", "--nbd", "127.0.0.1:0", "--iscsi", "127.0.0.1:0", "--admin", "127.0.0.1:0"}
	return harness.Spec{
		Binary: weirBinary,
		Args:   append(args, flags...),
		Data:   filepath.Join(dir, "data"),
		Log:    filepath.Join(dir, "log"),
	}
}

// start starts a daemon. If it is still running when the test ends, it must shut down cleanly.
func start(t testing.TB, ctx context.Context, spec harness.Spec) *harness.Daemon {
	t.Helper()
	d, err := spec.Start(ctx)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { checkEnd(t, d) })
	return d
}

func checkEnd(t testing.TB, d *harness.Daemon) {
	t.Helper()
	if d.Alive() {
		if err := d.Stop(); err != nil {
			t.Error(err)
		}
	}
	if tail := d.LogTail(); t.Failed() || strings.Contains(tail, "panic:") || strings.Contains(tail, "fatal error:") {
		t.Errorf("log of weir %s:\n%s", d.Args[0], tail)
	}
}

// weir runs a weir command against d.
func weir(t testing.TB, ctx context.Context, d *harness.Daemon, args ...string) string {
	t.Helper()
	return run(t, ctx, append(append([]string{weirBinary}, args...), "--admin", d.Addresses.Admin)...)
}

func nbdURI(d *harness.Daemon, volume string) string {
	return "nbd://" + d.Addresses.NBD + "/" + volume
}

func iscsiURI(d *harness.Daemon, volume string) string {
	return "iscsi://" + d.Addresses.ISCSI + "/iqn.2026-11.io.weir:" + volume + "/0"
}

// printedExport returns the export of a volume in the printed steps. The test's process needs it
// after a crash has kept it from logging out. For a point or a clone, it returns the name itself.
func printedExport(d *harness.Daemon, name string) string {
	if d.Client == nil || strings.Contains(name, "@") {
		return name
	}

	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()

	v, err := d.Client.Volume(ctx, name)
	if err != nil || v.Attach.NBD == "" {
		return name
	}
	return hostconfig.ExportOf(v.Attach.NBD)
}

// printedTarget is like printedExport for the name of a volume's iSCSI target.
func printedTarget(d *harness.Daemon, volume string) string {
	name := "iqn.2026-11.io.weir:" + volume
	if _, generation, found := strings.Cut(printedExport(d, volume), "+"); found {
		name += ":gen:" + generation
	}
	return name
}

func dialNBD(t *testing.T, d *harness.Daemon, volume string) *client.Client {
	t.Helper()
	c, err := client.Dial(d.Addresses.NBD, printedExport(d, volume))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = c.Close() })
	return c
}

// waitDisks returns when everything written to the volumes is committed and on their disks.
func waitDisks(t *testing.T, ctx context.Context, d *harness.Daemon, volumes ...string) {
	t.Helper()
	for _, v := range volumes {
		weir(t, ctx, d, "wait", v)
	}
}

// sameAsVolume compares a disk with its volume, byte by byte, through the NBD frontend.
func sameAsVolume(t *testing.T, d *harness.Daemon, volume, disk string) {
	t.Helper()
	f, err := os.Open(disk)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = f.Close() }()

	c := dialNBD(t, d, volume)
	defer func() { _ = c.Close() }()

	info, err := f.Stat()
	if err != nil {
		t.Fatal(err)
	}
	if info.Size() != c.Size {
		t.Fatalf("%s has %d bytes, volume %s has %d", disk, info.Size(), volume, c.Size)
	}

	want, got := make([]byte, 1<<20), make([]byte, 1<<20)
	differ := 0
	for off := int64(0); off < c.Size; off += int64(len(want)) {
		n := min(int64(len(want)), c.Size-off)
		if err := c.ReadAt(want[:n], off); err != nil {
			t.Fatalf("read %s at %d: %v", volume, off, err)
		}
		if _, err := f.ReadAt(got[:n], off); err != nil && err != io.EOF {
			t.Fatal(err)
		}

		if !bytes.Equal(want[:n], got[:n]) {
			differ++
			if differ == 1 {
				t.Errorf("disk %s differs from volume %s, first in the MiB at %d", disk, volume, off)
			}
		}
	}

	if differ > 0 {
		t.Errorf("%d MiB in all differ", differ)
	}
}

// verified runs Weir's own comparison of gateway and provider, which must find no difference.
func verified(t *testing.T, ctx context.Context, d *harness.Daemon) {
	t.Helper()
	result, err := d.Client.Verify(ctx, "", nil)
	if err != nil {
		t.Fatalf("verify: %v", err)
	}
	if !result.Equal {
		t.Errorf("verify finds a difference: %+v", result)
	}
}
