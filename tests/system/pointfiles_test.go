package system

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/weirstor/weir/tests/harness"
	"github.com/weirstor/weir/tests/testenv"
)

// Files on a host's ext4 are listed and restored from a point after they were overwritten on the
// volume.
//
//weir:extra
func TestPointFiles(t *testing.T) {
	testenv.Need(t, "mkfs.ext4", "tar")
	ctx := testContext(t, 3*time.Minute)
	d := start(t, ctx, upSpec(t, "--volume", "v:64M", "--epoch", "200ms"))
	dir := t.TempDir()
	tree := filepath.Join(dir, "tree")
	want := pattern(3, 3_000_000)

	if err := os.MkdirAll(filepath.Join(tree, "home", "with space"), 0o755); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(filepath.Join(tree, "home", "with space", "report.pdf"), want, 0o644); err != nil {
		t.Fatal(err)
	}

	latin1 := filepath.Join(tree, "home", "caf\xe9")
	if err := errors.Join(os.WriteFile(latin1, []byte("coffee"), 0o600), os.Chmod(latin1, 0o754), os.Symlink("with space", filepath.Join(tree, "home", "link"))); err != nil {
		t.Fatal(err)
	}

	image := filepath.Join(dir, "image")
	run(t, ctx, "mkfs.ext4", "-q", "-d", tree, image, "64M")
	b, err := os.ReadFile(image)
	if err != nil {
		t.Fatal(err)
	}

	writeAll(t, d, b, 0)
	weir(t, ctx, d, "snapshot", "create", "v@before")
	writeAll(t, d, make([]byte, 60<<20), 1<<20)
	waitDisks(t, ctx, d, "v")

	if out := weir(t, ctx, d, "snapshot", "ls", "v@before", "/home/with space"); !strings.Contains(out, "report.pdf") {
		t.Errorf("the directory is listed as:\n%s", out)
	}

	to := filepath.Join(dir, "got")
	weir(t, ctx, d, "snapshot", "get", "v@before", "/home/with space/report.pdf", "--out", to)
	got, err := os.ReadFile(to)
	if err != nil || !bytes.Equal(got, want) {
		t.Errorf("the file has %d bytes, want the %d that were written: %v", len(got), len(want), err)
	}
	if info, err := os.Stat(to); err != nil || info.Mode() != 0o600 {
		t.Errorf("without --preserve the file is %+v, %v", info, err)
	}

	if out := weir(t, ctx, d, "snapshot", "ls", "-l", "v@before", "/home"); !regexp.MustCompile(`(?s)-rwxr-xr-- .* caf\\xe9\n.*link -> with space`).MatchString(out) {
		t.Errorf("the long list is:\n%s", out)
	}
	if out := weir(t, ctx, d, "snapshot", "get", "v@before", `/home/caf\xe9`, "--out", "-"); out != "coffee" {
		t.Errorf("the listed name leads to %q", out)
	}

	home, archive := filepath.Join(dir, "home"), filepath.Join(dir, "home.tar")
	weir(t, ctx, d, "snapshot", "get", "v@before", "/home", "--preserve", "--out", home)
	got, err = os.ReadFile(filepath.Join(home, "link", "report.pdf"))
	if info, statErr := os.Stat(filepath.Join(home, "caf\xe9")); err != nil || statErr != nil || !bytes.Equal(got, want) || info.Mode() != 0o754 {
		t.Errorf("the restored directory has %d bytes and %+v: %v, %v", len(got), info, err, statErr)
	}

	weir(t, ctx, d, "snapshot", "get", "v@before", "/home", "--tar", "--out", archive)
	run(t, ctx, "tar", "--compare", "-f", archive, "-C", dir)
	weir(t, ctx, d, "snapshot", "delete", "v@before", "--yes") // no pin is left
}

// writeAll writes data that is too large for one request.
func writeAll(t *testing.T, d *harness.Daemon, p []byte, off int64) {
	t.Helper()
	const step = 4 << 20
	for at := 0; at < len(p); at += step {
		write(t, d, p[at:min(at+step, len(p))], off+int64(at))
	}
}
