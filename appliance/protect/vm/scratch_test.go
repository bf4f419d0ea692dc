package vm

import (
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"testing"

	"github.com/weirstor/weir/tests/testenv"
)

func TestQEMUAcceptsEmptyQcow2(t *testing.T) {
	testenv.Need(t, "qemu-img", "qemu-io")

	for _, size := range []int64{512, 512<<20 + 512, 20 << 40} {
		path := filepath.Join(t.TempDir(), "scratch.qcow2")
		if err := os.WriteFile(path, emptyQcow2(size), 0o600); err != nil {
			t.Fatal(err)
		}
		last := strconv.FormatInt(size-512, 10) + " 512"
		for _, args := range [][]string{{"qemu-io", "-c", "write -P 1 " + last, "-c", "read -P 1 " + last, path}, {"qemu-img", "check", path}} {
			if out, err := exec.Command(args[0], args[1:]...).CombinedOutput(); err != nil {
				t.Errorf("size %d: %v: %v\n%s", size, args, err, out)
			}
		}
	}
}
