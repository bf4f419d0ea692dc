package system

import (
	"context"
	_ "embed"
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/weirstor/weir/target/iscsi/initiator"
	"github.com/weirstor/weir/target/nbd/client"
	"github.com/weirstor/weir/tests/guest"
	"github.com/weirstor/weir/tests/stamp"
	"github.com/weirstor/weir/tests/testenv"
)

var goesOnRounds = flag.Int("goes-on-rounds", 3, "losses of power of the gateway's machine that TestHostGoesOn tries")

//go:embed testdata/goeson.sh
var goesOnScript string

const (
	goesOnVolume = 2 << 20
	goesOnDisk   = 512 << 20 // size of the data directory's file system
)

// goingOn is a gateway in a guest, with the test acting as its host.
type goingOn struct {
	frozen     *guest.Frozen
	nbd, iscsi int // local ports
	history    *stamp.History
	rng        *rand.Rand
}

// The gateway's machine loses power while its NBD and iSCSI hosts keep running. After the reboot
// their flush succeeds, and every acknowledged write is present even though it had not been flushed
// (G1).
//
//weir:full-only
func TestHostGoesOn(t *testing.T) {
	testenv.Need(t, "qemu-system-x86_64", "busybox", "mkfs.ext4")
	ctx := testContext(t, 5*time.Minute+time.Duration(*goesOnRounds)*2*time.Minute)
	rng, lap, dir := newRand(t), stopwatch(t), t.TempDir()
	disk := filepath.Join(dir, "disk")
	if err := os.WriteFile(disk, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	if err := os.Truncate(disk, goesOnDisk); err != nil {
		t.Fatal(err)
	}

	run(t, ctx, "mkfs.ext4", "-q", disk)
	frozen, err := imageOf(t, ctx, guest.Default).Freeze(ctx, dir, guest.Config{
		Script: goesOnScript,
		Files:  map[string]string{"weir": weirBinary},
		Args:   []string{"-drive", "if=virtio,format=raw,file=" + disk},
	})
	if err != nil {
		t.Fatal(err)
	}

	lap("boot")
	g := &goingOn{
		frozen:  frozen,
		nbd:     freePort(t),
		iscsi:   freePort(t),
		history: stamp.NewHistory(rng.Uint64()),
		rng:     rng,
	}

	for round := range *goesOnRounds + 1 {
		testenv.Progress(t, "round %d", round)
		g.round(t, ctx, round)
	}

	lap("losses of power")
}

// round checks the state after the previous power cut. Unless it is the last round, it then writes
// more and cuts the power again.
func (g *goingOn) round(t *testing.T, ctx context.Context, round int) {
	t.Helper()
	machine, err := g.frozen.Thaw(ctx, "FLAGS=", map[int]int{10809: g.nbd, 3260: g.iscsi})
	if err != nil {
		t.Fatal(err)
	}
	defer machine.Cut()

	if err := machine.Says(ctx, "is ready"); err != nil {
		t.Fatal(err)
	}

	n, err := client.Dial(fmt.Sprintf("127.0.0.1:%d", g.nbd), "n")
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = n.Close() }()

	i, err := initiator.Dial(ctx, fmt.Sprintf("127.0.0.1:%d", g.iscsi), "iqn.2026-11.io.weir:i", initiator.Options{})
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = i.Close() }()

	g.check(t, round, n, i)
	if round == *goesOnRounds {
		return
	}

	writing, stop := context.WithCancel(ctx)
	defer stop()

	go g.cutAfter(writing, 20+g.rng.IntN(200), machine.Cut)
	w := stamp.Workload{Seed: g.rng.Uint64(), InFlight: 4, Blocks: goesOnVolume / stamp.BlockSize}
	if err := w.Run(ctx, g.history, []stamp.Device{nbdDevice{n}, iscsiDevice{i}}, []uint32{0, 1}); !onlyLost(err) {
		t.Fatalf("%v\nthe guest said:\n%s", err, machine.Output())
	}
}

// cutAfter cuts the power after the given number of acknowledged writes. With a timer, a busy
// machine might have written nothing yet.
func (g *goingOn) cutAfter(ctx context.Context, writes int, cut func()) {
	for tick := time.Tick(5 * time.Millisecond); ctx.Err() == nil; <-tick {
		if _, answered := g.history.Ops(); answered >= writes {
			cut()
			return
		}
	}
}

// check flushes like a host that is unaware of the power cut, and compares the volumes with the
// history.
func (g *goingOn) check(t *testing.T, round int, n *client.Client, i *initiator.Session) {
	t.Helper()
	if err := n.Flush(); err != nil {
		t.Fatal(err)
	}
	if err := i.Sync(); err != nil {
		t.Fatal(err)
	}

	s := stamp.State{}
	if err := g.history.ReadState(s, 0, n, goesOnVolume); err != nil {
		t.Fatal(err)
	}
	if err := g.history.ReadState(s, 1, i, goesOnVolume); err != nil {
		t.Fatal(err)
	}
	if err := g.history.Check(s, stamp.ProcessDeath()); err != nil {
		t.Fatalf("after %d losses of power a flush succeeds, and answered writes are missing: %v", round, err)
	}

	submitted, answered := g.history.Ops()
	t.Logf("after %d losses: %d writes submitted, %d answered, none missing", round, submitted, answered)
	g.history.Continue(s)
}
