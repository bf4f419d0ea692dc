package system

import (
	"bufio"
	"context"
	_ "embed"
	"errors"
	"flag"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/weirstor/weir/target/iscsi/initiator"
	"github.com/weirstor/weir/target/nbd/client"
	"github.com/weirstor/weir/tests/guest"
	"github.com/weirstor/weir/tests/harness"
	"github.com/weirstor/weir/tests/logwrites"
	"github.com/weirstor/weir/tests/stamp"
	"github.com/weirstor/weir/tests/testenv"
)

var powerRounds = flag.Int("power-rounds", 24, "losses of power that TestPowerLoss tries; 0: one at each flush and each write with FUA")

//go:embed testdata/powerloss.sh
var powerLossScript string

const (
	powerVolumeBytes = 8 << 20
	powerDiskBytes   = 512 << 20 // size of the data directory's file system
	powerLogBytes    = 32 << 30  // size of the sparse write log
)

// powerLossRecipe includes dm-log-writes, which the cloud kernel lacks.
var powerLossRecipe = guest.Recipe{
	Kernel:   "linux-image-amd64",
	Modules:  []string{"crc32c_generic", "virtio_pci", "virtio_net", "virtio_blk", "virtio-rng", "ext4", "dm-log-writes"},
	Programs: []string{"mke2fs", "dmsetup"},
	Packages: []string{"busybox-static", "e2fsprogs", "dmsetup", "libc6"},
}

// Power is lost under a data directory on ext4 on a disk with a volatile cache: at flushes, at FUA
// writes and between them. Any unflushed write may be lost or torn at a sector boundary. The file
// system must recover, the volumes must hold a prefix of the writes that includes all flushed ones,
// and the provider must agree (G1, G2, G3).
//
//weir:full-only
func TestPowerLoss(t *testing.T) {
	if !*vm {
		t.Skip("downloads Debian's full kernel and takes some minutes; run by make test-vm")
	}

	testenv.Need(t, "qemu-system-x86_64", "busybox", "dmsetup", "mkfs.ext4", "e2fsck", "losetup")
	testenv.NeedRoot(t, "mount file systems")
	ctx := testContext(t, 20*time.Minute+time.Duration(*powerRounds)*20*time.Second)
	rng := newRand(t)
	lap := stopwatch(t)
	p := recordPower(t, ctx, rng)
	lap("record")

	for n, at := range p.moments(rng) {
		p.lose(t, ctx, n, at)
	}

	lap("losses of power")
}

// power holds the write log of a gateway's disk, and the history of host writes during the
// recording.
type power struct {
	dir     string
	history *stamp.History
	log     *logwrites.Log
	disk    *os.File // has the log entries up to applied
	applied int
	seed    uint64 // selects the writes that are lost
}

// recordPower runs a gateway in a guest under a stamped workload.
func recordPower(t *testing.T, ctx context.Context, rng *rand.Rand) *power {
	t.Helper()
	p := &power{dir: t.TempDir(), history: stamp.NewHistory(rng.Uint64()), seed: rng.Uint64()}
	image := imageOf(t, ctx, powerLossRecipe)
	disk, record := p.sparse(t, "disk", powerDiskBytes), p.sparse(t, "record", powerLogBytes)
	control := listen(t)
	defer func() { _ = control.Close() }()

	nbd, iscsi := freePort(t), freePort(t)
	worked := make(chan error, 1)
	go func() { worked <- p.work(ctx, control, nbd, iscsi, rng.Uint64()) }()

	out, err := image.Run(ctx, guest.Config{
		Output:    &progressLog{t: t, source: "guest"},
		Script:    fmt.Sprintf("CONTROL=%s\n%s", portOf(t, control.Addr().String()), powerLossScript),
		Files:     map[string]string{"weir": weirBinary},
		Forward:   map[int]int{10809: nbd, 3260: iscsi},
		MemoryMiB: 1536,
		Args:      []string{"-drive", "if=virtio,format=raw,cache=unsafe,file=" + disk, "-drive", "if=virtio,format=raw,cache=unsafe,file=" + record},
	})

	_ = control.Close() // stops a workload that is waiting for a dead guest
	if err := errors.Join(err, <-worked); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}

	f, err := os.Open(record)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = f.Close() })

	if p.log, err = logwrites.Open(f); err != nil {
		t.Fatal(err)
	}
	if err := os.Remove(disk); err != nil {
		t.Fatal(err)
	}
	if p.disk, err = os.OpenFile(p.sparse(t, "replayed", powerDiskBytes), os.O_RDWR, 0); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = p.disk.Close() })

	submitted, answered := p.history.Ops()
	t.Logf("%d writes submitted, %d acknowledged; %d entries in the record", submitted, answered, len(p.log.Entries))
	return p
}

func imageOf(t *testing.T, ctx context.Context, recipe guest.Recipe) *guest.Image {
	t.Helper()
	root, err := harness.Root()
	if err != nil {
		t.Fatal(err)
	}
	image, err := recipe.Prepare(ctx, filepath.Join(root, "build", "guest"))
	if err != nil {
		t.Fatal(err)
	}
	testenv.Progress(t, "the guest's image is ready") // in a new checkout, it was downloaded and built
	return image
}

// sparse makes an empty file of size bytes and returns its path.
func (p *power) sparse(t *testing.T, name string, size int64) string {
	t.Helper()
	path := filepath.Join(p.dir, name)
	if err := errors.Join(os.WriteFile(path, nil, 0o600), os.Truncate(path, size)); err != nil {
		t.Fatal(err)
	}
	return path
}

func freePort(t *testing.T) int {
	t.Helper()
	addr := testenv.Address(t)
	port, err := strconv.Atoi(portOf(t, addr))
	if err != nil {
		t.Fatal(err)
	}
	return port
}

// work waits for the guest, writes to its volumes over both frontends, and repeatedly marks the
// write log with the history's current tick.
func (p *power) work(ctx context.Context, control net.Listener, nbd, iscsi int, seed uint64) error {
	conn, err := control.Accept()
	if err != nil {
		return fmt.Errorf("the guest did not call: %w", err)
	}
	defer func() { _ = conn.Close() }()

	answers := bufio.NewScanner(conn)
	if !answers.Scan() {
		return fmt.Errorf("the guest hung up: %w", answers.Err())
	}

	devs, numbers, closeAll, err := dialPorts(ctx, nbd, iscsi)
	defer closeAll()

	if err != nil {
		return err
	}

	limited, cancel := context.WithTimeout(ctx, 40*time.Second)
	defer cancel()

	worked := make(chan error, 1)
	go func() {
		w := stamp.Workload{Seed: seed, InFlight: 4, Blocks: powerVolumeBytes / stamp.BlockSize, OpsMax: 800}
		worked <- w.Run(limited, p.history, devs, numbers)
	}()

	for done := false; !done; {
		select {
		case err := <-worked:
			if err = errors.Join(err, p.history.Flush(devs[0].Flush)); err != nil {
				return err
			}
			done = true
		default:
		}

		if _, err := fmt.Fprintf(conn, "mark %d\n", p.history.Now()); err != nil {
			return err
		}
		if !answers.Scan() || answers.Text() != "done" {
			return fmt.Errorf("mark: %q, %w", answers.Text(), answers.Err())
		}
	}

	_, err = io.WriteString(conn, "end\n")
	return err
}

// dialPorts attaches each crash volume twice.
func dialPorts(ctx context.Context, nbd, iscsi int) (devs []stamp.Device, numbers []uint32, closeAll func(), err error) {
	var closers []func() error
	closeAll = func() {
		for _, end := range closers {
			_ = end()
		}
	}

	for number, name := range crashVolumes {
		c, err := client.Dial(fmt.Sprintf("127.0.0.1:%d", nbd), name)
		if err != nil {
			return nil, nil, closeAll, err
		}
		closers = append(closers, c.Close)
		s, err := initiator.Dial(ctx, fmt.Sprintf("127.0.0.1:%d", iscsi), "iqn.2026-11.io.weir:"+name, initiator.Options{})
		if err != nil {
			return nil, nil, closeAll, err
		}
		closers = append(closers, s.Close)
		devs, numbers = append(devs, nbdDevice{c}, iscsiDevice{s}), append(numbers, uint32(number), uint32(number))
	}

	return devs, numbers, closeAll, nil
}

// moments returns the sorted log positions at which power is lost, between the mount and the last
// mark. A third of them directly follow a flush or FUA write.
func (p *power) moments(rng *rand.Rand) []int {
	first, last := 0, 0
	var barriers []int
	for i := range p.log.Entries {
		e := &p.log.Entries[i]
		switch {
		case e.Mark == "mounted":
			first = i
		case p.moment(i) > 0:
			last = i
		case first > 0 && e.Is(logwrites.Flush|logwrites.FUA):
			barriers = append(barriers, i+1)
		}
	}

	if *powerRounds == 0 {
		return barriers
	}

	hit := make(map[int]bool)
	for n := range *powerRounds {
		at := first + 1 + rng.IntN(last-first)
		if n%3 == 0 {
			at = barriers[rng.IntN(len(barriers))]
		}
		hit[at] = true
	}

	hit[last+1] = true
	var at []int
	for i := range len(p.log.Entries) + 1 {
		if hit[i] {
			at = append(at, i)
		}
	}

	return at
}

// lose checks the state after a power loss at log position at. Successive calls must not decrease
// at.
func (p *power) lose(t *testing.T, ctx context.Context, n, at int) {
	t.Helper()
	what := fmt.Sprintf("loss %d, at entry %d", n, at)
	stable := p.log.StableAt(at)
	if err := p.log.Apply(p.disk, p.applied, stable); err != nil {
		t.Fatalf("%s: %v", what, err)
	}

	p.applied = stable
	image, mount := filepath.Join(p.dir, "lost.img"), filepath.Join(p.dir, "mnt")
	p.left(t, ctx, at, image)

	if err := os.MkdirAll(mount, 0o700); err != nil {
		t.Fatal(err)
	}
	defer p.keep(t, at)

	run(t, ctx, "mount", "-o", "loop", "-t", "ext4", image, mount)
	mounted := true
	unmount := func() {
		if mounted {
			run(t, context.WithoutCancel(ctx), "umount", mount)
			mounted = false
		}
	}
	defer unmount()

	p.recover(t, ctx, what, mount, p.durableAt(at))
	unmount()
	run(t, ctx, "e2fsck", "-fn", image)
}

// left writes to image the disk content after a power loss at log position at. The result is
// deterministic.
func (p *power) left(t *testing.T, ctx context.Context, at int, image string) {
	t.Helper()
	run(t, ctx, "cp", "--sparse=always", p.disk.Name(), image)
	f, err := os.OpenFile(image, os.O_RDWR, 0)
	if err != nil {
		t.Fatal(err)
	}
	if err := errors.Join(p.log.Tail(f, at, rand.New(rand.NewPCG(p.seed, uint64(at)))), f.Close()); err != nil {
		t.Fatal(err)
	}
}

// keep saves the disk image if the test has failed.
func (p *power) keep(t *testing.T, at int) {
	if !t.Failed() {
		return
	}
	dir, err := os.MkdirTemp("", "weir-powerloss-")
	if err != nil {
		t.Error(err)
		return
	}
	p.left(t, context.Background(), at, filepath.Join(dir, "image"))
	t.Logf("the file system that it failed on is in %s", dir)
}

// durableAt returns the last history tick that was marked before entry at.
func (p *power) durableAt(at int) stamp.Tick {
	for i := at - 1; i >= 0; i-- {
		if tick := p.moment(i); tick > 0 {
			return tick
		}
	}
	return 0
}

// moment returns the history tick that entry i marks, or 0.
func (p *power) moment(i int) stamp.Tick {
	tick, err := strconv.ParseUint(p.log.Entries[i].Mark, 10, 64)
	if err != nil {
		return 0
	}
	return stamp.Tick(tick)
}

// recover starts the gateway on the surviving data and checks it.
func (p *power) recover(t *testing.T, ctx context.Context, what, mount string, durable stamp.Tick) {
	t.Helper()
	spec := upSpec(t, "--epoch", "300ms", "--log-budget", "64M", "--epoch-bytes", "2M", "--volume", "a:8M", "--volume", "b:8M")
	spec.Data = filepath.Join(mount, "weir")

	d, err := spec.Start(ctx)
	if err != nil {
		t.Fatalf("%s: %v", what, err)
	}
	defer func() {
		if err := d.Stop(); err != nil {
			t.Errorf("%s: %v", what, err)
		}
		if tail := d.LogTail(); t.Failed() || strings.Contains(tail, "panic:") {
			t.Errorf("%s: %s", what, tail)
		}
	}()

	s := stateOf(t, p.history, d)
	if err := p.history.Check(s, stamp.PowerLossAfter(durable)); err != nil {
		t.Fatalf("%s: what was durable at %d: %v", what, durable, err)
	}

	waitDisks(t, ctx, d, crashVolumes...)
	verified(t, ctx, d)
	t.Logf("%s: durable at %d of %d, %d blocks in use", what, durable, p.history.Now(), len(s))
}
