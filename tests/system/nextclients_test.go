package system

import (
	"context"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/weirstor/weir/tests/harness"
	"github.com/weirstor/weir/tests/testenv"
)

// nextClient returns the path of a client program from the Debian release after the one that the
// tests target.
func nextClient(t *testing.T, program string) string {
	t.Helper()
	root, err := harness.Root()
	if err != nil {
		t.Fatal(err)
	}
	path := filepath.Join(root, "build", "next-clients", "bin", program)
	if _, err := os.Stat(path); err != nil {
		testenv.Missing(t, "needs %s of the next Debian release: run tests/nextclients.sh", program)
	}
	return path
}

// The next Debian release's NBD clients, which negotiate more protocol features, work like the
// current ones and survive a gateway restart under load.
//
//weir:full-only
func TestNextClientsOverNBD(t *testing.T) {
	qemu, qemuIO, info, copier := nextClient(t, "qemu-img"), nextClient(t, "qemu-io"), nextClient(t, "nbdinfo"), nextClient(t, "nbdcopy")
	ctx := testContext(t, 5*time.Minute)
	d := start(t, ctx, upSpec(t, "--volume", "v:64M", "--nbd", testenv.Address(t)))
	u := nbdURI(d, "v")
	out := run(t, ctx, qemuIO, "-f", "raw", "-c", "write -P 1 0 4k", "-c", "write -f -P 2 4k 64k", "-c", "write -P 3 1M 8M", "-c", "write -z 2M 1M",
		"-c", "discard 4M 1M", "-c", "flush", "-c", "read -P 1 0 4k", "-c", "read -P 2 4k 64k", "-c", "read -P 0 2M 1M", "-c", "read -P 0 4M 1M", "-c", "read -P 3 5M 1M", u)
	if strings.Contains(out, "ailed") || strings.Contains(out, "rror") {
		t.Errorf("qemu-io says:\n%s", out)
	}

	image, back := filepath.Join(t.TempDir(), "image"), filepath.Join(t.TempDir(), "back")
	content := make([]byte, 64<<20)
	rnd := newRand(t)
	for i := range content[:20<<20] {
		content[i] = byte(rnd.Uint32())
	}

	if err := os.WriteFile(image, content, 0o600); err != nil {
		t.Fatal(err)
	}

	run(t, ctx, qemu, "convert", "-n", "-f", "raw", "-O", "raw", image, u)
	run(t, ctx, qemu, "compare", "-f", "raw", "-F", "raw", image, u)
	wants(t, run(t, ctx, qemu, "map", "--output=json", "-f", "raw", u), `"start": 20971520, "length": 46137344, "depth": 0, "present": true, "zero": true`)
	wants(t, run(t, ctx, info, "--map", "--totals", u), "20971520  31.2%")
	run(t, ctx, copier, u, back)
	run(t, ctx, "cmp", image, back)
	restartUnder(t, ctx, d, qemu)
}

// restartUnder restarts the gateway cleanly while QEMU keeps 64 writes in flight. No write may
// fail.
func restartUnder(t *testing.T, ctx context.Context, d *harness.Daemon, qemu string) {
	t.Helper()
	options := qemuNBDOptions(t, d, "v")
	ended := make(chan error, 1)
	go func() {
		_, err := harness.Run(ctx, qemu, "bench", "-w", "-c", "60000", "-d", "64", "-s", "4096", "-t", "none", "--image-opts", options)
		ended <- err
	}()

	testenv.Eventually(t, "QEMU writes", func() error {
		if list, err := d.Client.Sessions(ctx); err != nil || len(list) == 0 || list[0].WrittenBytes == 0 {
			return fmt.Errorf("sessions %v, %v", list, err)
		}
		return nil
	})

	for range 3 {
		if err := d.Stop(); err != nil {
			t.Fatal(err)
		}
		d = start(t, ctx, d.Spec)
	}

	if err := <-ended; err != nil {
		t.Errorf("a write failed because the gateway started again: %v", err)
	}
}

var eachTest = flag.Bool("each-scsi-test", false, "TestNextSuiteOverISCSI runs each test of libiscsi by itself, of this Debian release too")

// The libiscsi 1.20 test suite runs against a gateway, one family at a time. docs/dev/iscsi.md
// says why some are skipped.
//
//weir:full-only
func TestNextSuiteOverISCSI(t *testing.T) {
	if !*eachTest {
		suiteOverISCSI(t, nextClient(t, "iscsi-test-cu"), `ALL\.\w+`, "ALL.iSCSISendTargets")
		return
	}
	testenv.Need(t, "iscsi-test-cu")
	t.Run("1.19", func(t *testing.T) {
		suiteOverISCSI(t, "iscsi-test-cu", `ALL\.\w+\.\S+`, "ALL.iSCSITMF.LUNResetSimpleAsync")
	})
	t.Run("1.20", func(t *testing.T) {
		suiteOverISCSI(t, nextClient(t, "iscsi-test-cu"), `ALL\.\w+\.\S+`, "ALL.iSCSISendTargets")
	})
}

// suiteOverISCSI runs each test whose name matches pattern in its own process, except those with
// the prefix without.
func suiteOverISCSI(t *testing.T, cu, pattern, without string) {
	ctx := testContext(t, 40*time.Minute)
	d := start(t, ctx, upSpec(t, "--volume", "v:512M", "--nbd", "off"))
	weir(t, ctx, d, "volume", "access", "set", "v", "--sharing", "on")

	listed := regexp.MustCompile("(?m)^"+pattern+"$").FindAllString(run(t, ctx, cu, "--list"), -1)
	if len(listed) < 40 {
		t.Fatalf("only %v are listed", listed)
	}

	summary, passed := regexp.MustCompile(`\n\s+tests\s+\d+\s+[1-9]\d*\s+\d+\s+0 `), 0
	for _, name := range listed {
		if strings.HasPrefix(name, without) {
			continue
		}
		limit, cancel := context.WithTimeout(ctx, 2*time.Minute)
		out, err := harness.Run(limit, cu, "--dataloss", "-t", name, iscsiURI(d, "v"))
		cancel()
		if err != nil || !summary.MatchString(out) {
			t.Errorf("%s: %v\n%s", name, err, out)
			continue
		}
		passed++
	}

	t.Logf("%d of %d without a failure", passed, len(listed))
}
