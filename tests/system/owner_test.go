package system

import (
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/weirstor/weir/tests/testenv"
)

// Files that root creates in a service user's directory belong to that user.
func TestRootLeavesFilesToTheService(t *testing.T) {
	testenv.NeedRoot(t, "mount file systems")
	ctx := testContext(t, time.Minute)
	dir := t.TempDir()
	if err := os.Chmod(filepath.Dir(dir), 0o755); err != nil {
		t.Fatal(err)
	}
	run(t, ctx, "chown", "nobody:", dir)
	run(t, ctx, weirBinary, "cluster", "init", "--data", filepath.Join(dir, "node"), "--name", "p1")
	if out := run(t, ctx, "find", dir, "-user", "root"); out != "" {
		t.Errorf("of root:\n%s", out)
	}
}
