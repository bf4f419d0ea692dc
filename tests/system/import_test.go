package system

import (
	"bufio"
	"context"
	"crypto/rand"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/tests/harness"
	"github.com/weirstor/weir/tests/testenv"
)

// nbdkit serves an export on a free port until the test ends, and returns its address.
func nbdkit(t *testing.T, args ...string) string {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}

	_, port, _ := net.SplitHostPort(l.Addr().String())
	_ = l.Close()
	ready := filepath.Join(t.TempDir(), "pid") // appears once nbdkit listens; probing by connecting can make it exit
	cmd := exec.Command("nbdkit", append([]string{"--foreground", "--ipaddr=127.0.0.1", "--port=" + port, "--pidfile=" + ready, "--readonly"}, args...)...)
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}

	t.Cleanup(func() {
		_ = cmd.Process.Kill()
		_ = cmd.Wait()
	})

	testenv.Eventually(t, "nbdkit listens", func() error {
		_, err := os.Stat(ready)
		return err
	})

	return "127.0.0.1:" + port
}

// Imports from third-party images and servers preserve the content, and holes are not fetched.
//
//weir:extra
func TestImport(t *testing.T) {
	testenv.Need(t, "qemu-img", "qemu-nbd", "nbdkit")
	ctx := testContext(t, 4*time.Minute)
	sample := sampleImage(t, 24<<20)
	if err := os.Truncate(sample, 64<<20+512); err != nil {
		t.Fatal(err)
	}

	dir := t.TempDir()
	d := start(t, ctx, upSpec(t))

	fetched := filepath.Join(dir, "log")
	addr := nbdkit(t, "--filter=log", "file", sample, "logfile="+fetched)
	sources := map[string]string{
		"raw":   sample,
		"nbd":   "nbd://" + addr,
		"plain": "nbd://" + nbdkit(t, "--filter=noextents", "file", sample),
	}

	for _, format := range []string{"qcow2", "vmdk", "vdi", "vhdx"} {
		sources[format] = filepath.Join(dir, "disk."+format)
		run(t, ctx, "qemu-img", "convert", "-f", "raw", "-O", format, sample, sources[format])
	}

	disk := filepath.Join(dir, "copy.img")

	for name, source := range sources {
		if name == "vdi" {
			weir(t, ctx, d, "volume", "create", name, "--from", source)
		} else {
			weir(t, ctx, d, "volume", "import", name, source)
		}
		sameContent(t, d, name, sample)
	}

	declined(t, ctx, d, 5, "volume", "import", "raw", sample) // the name is taken
	declined(t, ctx, d, 2, "volume", "import", "w", "nbd://"+addr+"/x?what=1")
	declined(t, ctx, d, 2, "volume", "import", "w", filepath.Join(d.Data, "groups", "main", "checkpoint"))
	over := filepath.Join(dir, "over.qcow2")
	run(t, ctx, "qemu-img", "create", "-q", "-f", "qcow2", "-b", sample, "-F", "raw", over)
	declined(t, ctx, d, 2, "volume", "import", "over", over)
	weir(t, ctx, d, "volume", "import", "over", over, "--with-backing")
	sameContent(t, d, "over", sample)
	weir(t, ctx, d, "disk", "add", "qcow2", "raw", disk)

	for name := range sources { // a volume can be verified only after its initial sync
		waitDisks(t, ctx, d, name)
	}

	waitDisks(t, ctx, d, "over")
	sameAsVolume(t, d, "qcow2", disk)
	verified(t, ctx, d)

	reads, bytes := fetchedOf(t, fetched)
	if bytes > 24<<20 {
		t.Errorf("%d reads fetched %d bytes, %d hold data", reads, bytes, 24<<20)
	}
}

// fetchedOf sums the reads recorded by nbdkit's log filter.
func fetchedOf(t *testing.T, path string) (reads int, bytes int64) {
	t.Helper()
	f, err := os.Open(path)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = f.Close() }()

	for s := bufio.NewScanner(f); s.Scan(); {
		var n int64
		if _, rest, ok := strings.Cut(s.Text(), " Read "); ok {
			if _, rest, ok = strings.Cut(rest, "count="); !ok {
				continue
			}
			if _, err := fmt.Sscanf(rest, "0x%x", &n); err != nil {
				t.Fatalf("%s: %v", s.Text(), err)
			}
			reads, bytes = reads+1, bytes+n
		}
	}

	if reads == 0 {
		t.Error("the log names no read")
	}
	return reads, bytes
}

// sameContent compares a volume with its source image.
func sameContent(t *testing.T, d *harness.Daemon, volume, image string) {
	t.Helper()
	disk := filepath.Join(t.TempDir(), "image")
	data, err := os.ReadFile(image)
	if err != nil {
		t.Fatal(err)
	}

	c := dialNBD(t, d, volume)
	if c.Size < int64(len(data)) || c.Size > int64(len(data))+4095 {
		t.Fatalf("volume %s has %d bytes, its source %d", volume, c.Size, len(data))
	}
	if err := os.WriteFile(disk, append(data, make([]byte, c.Size-int64(len(data)))...), 0o600); err != nil {
		t.Fatal(err)
	}

	sameAsVolume(t, d, volume, disk)
	_ = os.Remove(disk)
}

// An import resumes after its connection breaks. One that is cancelled, or whose gateway is killed,
// leaves nothing behind. The volume appears only when it is complete.
//
//weir:extra
func TestImportIsCutOff(t *testing.T) {
	testenv.Need(t, "nbdkit")
	ctx := testContext(t, 4*time.Minute)
	sample := sampleImage(t, 24<<20)
	d := start(t, ctx, upSpec(t, "--volume", "other:1M"))
	rng := newRand(t)
	var slow *cutter

	// Debian 12's nbdkit can crash when a client disconnects with many requests in flight, so each
	// attempt starts a new one.
	begin := func() string {
		slow = newCutter(t, nbdkit(t, "--filter=delay", "file", sample, "delay-read=2"), 0, rng)
		id := strings.TrimSpace(weir(t, ctx, d, "volume", "import", "v", "nbd://"+slow.addr(), "--background"))
		testenv.Eventually(t, "something is copied", func() error {
			j, err := d.Client.Job(ctx, id)
			if err == nil && (j.Progress == nil || j.Progress.Done == 0) {
				err = fmt.Errorf("job is %+v", j)
			}
			return err
		})

		if _, err := d.Client.Volume(ctx, "v"); err == nil {
			t.Error("half a volume is there")
		}
		return id
	}

	id := begin()
	declined(t, ctx, d, 5, "volume", "create", "v", "1M")
	weir(t, ctx, d, "job", "cancel", id)
	testenv.Eventually(t, "nothing is left of it", func() error { return noImport(ctx, d) })

	begin()
	if err := d.Kill(); err != nil {
		t.Fatal(err)
	}

	d, err := d.Restart(ctx)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { checkEnd(t, d) })

	if err := noImport(ctx, d); err != nil {
		t.Error(err)
	}

	id = begin()
	slow.setDown(true)
	slow.lead(nbdkit(t, "file", sample))
	slow.setDown(false)
	weir(t, ctx, d, "job", "wait", id)
	sameContent(t, d, "v", sample)
}

// noImport returns an error if anything is left of an import.
func noImport(ctx context.Context, d *harness.Daemon) error {
	names, err := filepath.Glob(filepath.Join(d.Data, "groups", "main", "import-*"))
	if err != nil || len(names) > 0 {
		return fmt.Errorf("left: %v, %w", names, err)
	}

	volumes, err := d.Client.Volumes(ctx)
	if err == nil && len(volumes) != 1 {
		err = fmt.Errorf("volumes %+v", volumes)
	}

	jobs, jerr := d.Client.Jobs(ctx)
	for _, j := range jobs {
		if j.State == api.JobRunning {
			return fmt.Errorf("job %s runs", j.ID)
		}
	}

	if err == nil {
		err = jerr
	}
	return err
}

// With --trim, a deleted file's data is not replicated, and the file system on the standby disk is
// intact.
//
//weir:extra
func TestImportTrims(t *testing.T) {
	testenv.Need(t, "mkfs.ext4", "debugfs", "e2fsck")
	ctx := testContext(t, 4*time.Minute)

	dir := t.TempDir()
	image, kept, deleted, disk := filepath.Join(dir, "image"), filepath.Join(dir, "kept"), filepath.Join(dir, "deleted"), filepath.Join(dir, "disk")
	for path, n := range map[string]int{kept: 1 << 20, deleted: 32 << 20} {
		b := make([]byte, n)
		_, _ = rand.Read(b) // never fails
		if err := os.WriteFile(path, b, 0o600); err != nil {
			t.Fatal(err)
		}
	}

	run(t, ctx, "mkfs.ext4", "-q", "-b", "4096", image, "128M")
	for _, step := range []string{"write " + deleted + " deleted", "write " + kept + " kept", "rm deleted"} {
		run(t, ctx, "debugfs", "-w", "-R", step, image)
	}

	d := start(t, ctx, upSpec(t))
	sent := func(args ...string) (string, uint64) {
		out := weir(t, ctx, d, append([]string{"volume", "import"}, args...)...)
		weir(t, ctx, d, "wait", args[0])
		status, err := d.Client.Status(ctx)
		if err != nil {
			t.Fatal(err)
		}
		return out, status.Groups[0].Wire.SentBytes
	}

	out, trimmed := sent("trimmed", image, "--trim")
	run(t, ctx, "debugfs", "-w", "-R", "ssv state 0", image)
	refused, both := sent("whole", image, "--trim")
	whole := both - trimmed
	t.Logf("%d bytes sent of the trimmed image, %d of the other", trimmed, whole)

	if trimmed > 2<<20 || !strings.Contains(out, "ext4 on the whole volume: ") || strings.Contains(out, "not trimmed") {
		t.Errorf("%d bytes sent for a file of 1 MiB:\n%s", trimmed, out)
	}
	if whole < 32<<20 || !strings.Contains(refused, "not unmounted cleanly") {
		t.Errorf("%d bytes sent of a file system that is in use:\n%s", whole, refused)
	}

	sameContent(t, d, "whole", image)
	weir(t, ctx, d, "disk", "add", "trimmed", "raw", disk)
	waitDisks(t, ctx, d, "trimmed")
	run(t, ctx, "e2fsck", "-fn", disk)
	run(t, ctx, "debugfs", "-R", "dump kept "+kept+".back", disk)
	run(t, ctx, "cmp", kept, kept+".back")
	declined(t, ctx, d, 2, "volume", "create", "adopted", "--adopt", image, "--trim")
}
