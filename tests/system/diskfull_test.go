package system

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/target/nbd/client"
	"github.com/weirstor/weir/tests/harness"
	"github.com/weirstor/weir/tests/stamp"
	"github.com/weirstor/weir/tests/testenv"
)

const (
	fullDiskBytes   = 112 << 20 // size of the data directory's file system; the provider reserves 34 MiB of it
	fullVolumeBytes = 160 << 20 // larger than the file system, even after the test grows that by a quarter
)

// smallDisk mounts a small tmpfs.
func smallDisk(t *testing.T, ctx context.Context) string {
	t.Helper()
	testenv.NeedRoot(t, "mount file systems")
	dir := filepath.Join(t.TempDir(), "small")
	if err := os.Mkdir(dir, 0o700); err != nil {
		t.Fatal(err)
	}

	run(t, ctx, "mount", "-t", "tmpfs", "-o", fmt.Sprintf("size=%d", fullDiskBytes), "weir-test", dir)
	t.Cleanup(func() {
		if _, err := harness.Run(context.Background(), "umount", dir); err != nil {
			t.Error(err)
		}
	})
	return dir
}

// filling is a gateway without replication on a small disk, with the history of its writes.
type filling struct {
	t       *testing.T
	ctx     context.Context
	d       *harness.Daemon
	history *stamp.History
	seed    uint64
}

func newFilling(t *testing.T, dir string) *filling {
	t.Helper()
	ctx := testContext(t, 8*time.Minute)
	rng := newRand(t)
	spec := upSpec(t, "--replication", "off", "--log-budget", "16M", "--epoch-bytes", "2M", "--epoch", "200ms", "--volume",
		fmt.Sprintf("v:%d", fullVolumeBytes))
	spec.Data = filepath.Join(dir, "data")
	return &filling{t: t, ctx: ctx, d: start(t, ctx, spec), history: stamp.NewHistory(rng.Uint64()), seed: rng.Uint64()}
}

// write sends n requests from each of 8 writers, without a limit if n is 0, and returns the errors
// that stopped them.
func (f *filling) write(n int) error {
	c, err := client.Dial(f.d.Addresses.NBD, "v")
	if err != nil {
		f.t.Fatal(err)
	}
	defer func() { _ = c.Close() }()
	f.seed++
	w := stamp.Workload{Seed: f.seed, InFlight: 8, Blocks: fullVolumeBytes / stamp.BlockSize, OpsMax: n}
	return w.Run(f.ctx, f.history, []stamp.Device{nbdDevice{c}}, []uint32{0})
}

// fill writes until the client gets ENOSPC. Any other error fails the test.
func (f *filling) fill() {
	f.t.Helper()
	began := time.Now()
	err := f.write(0)
	joined, ok := err.(interface{ Unwrap() []error })
	if !ok {
		f.t.Fatalf("the writers ended with %v", err)
	}

	for _, e := range joined.Unwrap() {
		if !errors.Is(e, syscall.ENOSPC) {
			f.t.Fatalf("a writer ended with %v, want %v", e, syscall.ENOSPC)
		}
	}

	submitted, answered := f.history.Ops()
	f.t.Logf("full after %.1f s: %d writes submitted, %d acknowledged", time.Since(began).Seconds(), submitted, answered)
	health, err := f.d.Client.Health(f.ctx)
	if err != nil || health.State == api.HealthOK || !strings.Contains(health.Reason, "has no space") {
		f.t.Errorf("health of a gateway on a full disk: %+v, %v", health, err)
	}
}

// goOn checks that writes are accepted again without a restart, and that all acknowledged writes
// are present.
func (f *filling) goOn(what string) {
	f.t.Helper()
	for deadline := time.Now().Add(2 * time.Minute); ; {
		err := f.write(400)
		if err == nil {
			break
		}
		if time.Now().After(deadline) {
			f.t.Fatalf("%s: there is space again: %v\n%s", what, err, f.d.LogTail())
		}
	}
	f.check(what)
}

func (f *filling) check(what string) {
	f.t.Helper()
	c := dialNBD(f.t, f.d, "v")
	defer func() { _ = c.Close() }()
	s := stamp.State{}
	if err := f.history.ReadState(s, 0, c, c.Size); err != nil {
		f.t.Fatalf("%s: %v", what, err)
	}
	if err := f.history.Check(s, stamp.ProcessDeath()); err != nil {
		f.t.Fatalf("%s: %v", what, err)
	}
	testenv.Progress(f.t, "%s: all acknowledged writes are present", what)
}

// When the disk under the base is full, writes wait and then fail with ENOSPC, and reads still
// work. The same process resumes once there is space. Acknowledged writes survive, also after a
// kill -9 on the full disk.
//
//weir:extra
func TestFullDiskOfBase(t *testing.T) {
	t.Parallel()
	dir := smallDisk(t, testContext(t, time.Minute))
	f := newFilling(t, dir)
	f.fill()
	f.check("on the full disk")
	run(t, f.ctx, "mount", "-o", fmt.Sprintf("remount,size=%d", fullDiskBytes*5/4), dir)
	f.goOn("with more room")
	f.fill()

	err := f.d.Kill()
	if err != nil {
		t.Fatal(err)
	}
	if f.d, err = f.d.Restart(f.ctx); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { checkEnd(t, f.d) })

	f.check("started on the full disk")
	run(t, f.ctx, "mount", "-o", fmt.Sprintf("remount,size=%d", fullDiskBytes*4), dir)
	f.goOn("started again, with more room")
}

// Another program fills the disk before the log has allocated its segments. Writes wait, fail, and
// resume when the space is freed.
//
//weir:extra
func TestFullDiskOfLog(t *testing.T) {
	t.Parallel()
	dir := smallDisk(t, testContext(t, time.Minute))
	f := newFilling(t, dir)
	hog := filepath.Join(dir, "hog")
	out, err := harness.Run(f.ctx, "dd", "if=/dev/zero", "of="+hog, "bs=1M", "conv=fsync")
	if err == nil || !strings.Contains(out, "No space left") {
		t.Fatalf("the hog left room: %v: %s", err, out)
	}

	f.fill()
	f.check("on the full disk")
	if err := os.Remove(hog); err != nil {
		t.Fatal(err)
	}

	f.goOn("with room again")
}
