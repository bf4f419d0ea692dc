package system

import (
	"context"
	"math/rand/v2"
	"path/filepath"
	"testing"
	"time"

	"github.com/weirstor/weir/tests/harness"
	"github.com/weirstor/weir/tests/stamp"
	"github.com/weirstor/weir/tests/testenv"
)

const crashVolumeBytes = 32 << 20

// crashVolumes share one write order. A volume's index is its number in the stamps.
var crashVolumes = []string{"a", "b"}

// hit writes the stamped workload to d and calls strike after a random time; the workload ends when
// the server dies.
func hit(t *testing.T, ctx context.Context, h *stamp.History, d *harness.Daemon, rng *rand.Rand, strike func()) {
	t.Helper()
	devs, numbers, closeAll := connections(t, ctx, d)
	defer closeAll()
	timer := time.AfterFunc(time.Duration(50+rng.IntN(1500))*time.Millisecond, strike)
	defer timer.Stop()
	w := stamp.Workload{Seed: rng.Uint64(), InFlight: 16, Blocks: crashVolumeBytes / stamp.BlockSize}
	if err := w.Run(ctx, h, devs, numbers); !onlyLost(err) {
		t.Fatalf("the workload ended with %v", err)
	}
}

// stateOf reads the volumes of d.
func stateOf(t *testing.T, h *stamp.History, d *harness.Daemon) stamp.State {
	t.Helper()
	return stateOfExports(t, h, d, "")
}

// stateOfExports is stateOf for the exports whose names have a suffix after the volume's name.
func stateOfExports(t *testing.T, h *stamp.History, d *harness.Daemon, suffix string) stamp.State {
	t.Helper()
	s := stamp.State{}
	for number, name := range crashVolumes {
		c := dialNBD(t, d, name+suffix)
		if err := h.ReadState(s, uint32(number), c, c.Size); err != nil {
			t.Fatal(err)
		}
		_ = c.Close()
	}
	return s
}

// After kill -9 at any moment, the volumes hold a prefix of the writes that includes all
// acknowledged ones, and the standby disks catch up (guarantees G1, G2). The volumes alternate
// between one group and two.
func TestCrash(t *testing.T) {
	ctx, dir := crashContext(t), t.TempDir()
	crashRepeatedly(t, ctx, start(t, ctx, upSpec(t, crashFlags(dir)...)), dir)
}

// The same holds for a gateway whose node is behind a bad line.
//
//weir:full-only
func TestCrashOnABadLine(t *testing.T) {
	dir := t.TempDir()
	if r := newLineRig(t, harness.BadLine, 0, append(crashFlags(dir), "--iscsi", "127.0.0.1:0")...); r != nil {
		crashRepeatedly(t, crashContext(t), r.gateway, dir)
	}
}

func crashContext(t *testing.T) context.Context {
	return testContext(t, 5*time.Minute+time.Duration(*rounds)*15*time.Second)
}

// crashFlags gives a daemon the crash volumes, with standby disks in dir.
func crashFlags(dir string) []string {
	flags := []string{"--epoch", "200ms"}
	for _, v := range crashVolumes {
		flags = append(flags, "--volume", v+":32M", "--disk", v+":raw:"+filepath.Join(dir, v))
	}
	return flags
}

func crashRepeatedly(t *testing.T, ctx context.Context, d *harness.Daemon, dir string) {
	rng := newRand(t)
	for _, v := range crashVolumes { // both frontends write to each
		weir(t, ctx, d, "volume", "access", "set", v, "--sharing", "on")
	}

	weir(t, ctx, d, "group", "create", "other")

	h := stamp.NewHistory(rng.Uint64())
	for round := range *rounds {
		testenv.Progress(t, "round %d", round)
		hit(t, ctx, h, d, rng, func() { _ = d.Kill() })
		<-d.Exited()

		d = again(t, ctx, d, rng)
		s := stateOf(t, h, d)
		if err := h.Check(s, stamp.ProcessDeath()); err != nil {
			t.Fatalf("round %d: %v\n%s", round, err, d.LogTail())
		}

		submitted, answered := h.Ops()
		testenv.Progress(t, "round %d: %d writes submitted, %d acknowledged, %d blocks in use", round, submitted, answered, len(s))
		h.Continue(s)

		if round%5 == 4 || round == *rounds-1 {
			waitDisks(t, ctx, d, crashVolumes...)
			for _, v := range crashVolumes {
				sameAsVolume(t, d, v, filepath.Join(dir, v))
			}
			weir(t, ctx, d, "volume", "move", "b", "--group", []string{"other", "main"}[round/5%2])
		}
	}

	verified(t, ctx, d)
}

// again restarts d. Sometimes it also kills the new process during recovery.
func again(t *testing.T, ctx context.Context, d *harness.Daemon, rng *rand.Rand) *harness.Daemon {
	t.Helper()
	for rng.IntN(3) == 0 {
		early, cancel := context.WithTimeout(ctx, time.Duration(rng.IntN(400))*time.Millisecond)
		next, err := d.Restart(early) // kills the process if it is not ready in time
		cancel()
		if err == nil {
			_ = next.Kill()
		}
	}

	next, err := d.Restart(ctx)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { checkEnd(t, next) })
	return next
}
