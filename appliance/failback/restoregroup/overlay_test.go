package restoregroup

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/weirstor/weir/tests/testenv"
)

// QEMU accepts the overlays, and reads the saved ranges from them. The largest volume needs larger
// clusters.
func TestOverlay(t *testing.T) {
	testenv.Need(t, "qemu-img", "qemu-io")

	for _, size := range []int64{16<<20 + 512, 9 << 40} {
		o := overlay{
			size: size,
			read: func(p []byte, _ int64) error {
				copy(p, bytes.Repeat([]byte{7}, len(p)))
				return nil
			},
		}

		o.ranges.Add(8192, 9<<20)
		o.ranges.Add(size-512, 512)
		f, err := os.Create(filepath.Join(t.TempDir(), "overlay"))
		if err == nil {
			err = errors.Join(o.writeTo(f), f.Close())
		}
		if err != nil {
			t.Fatal(err)
		}

		for _, command := range [][]string{
			{"qemu-img", "check"},
			{"qemu-io", "-c", "read -P 0 0 8k", "-c", "read -P 7 8k 9M", "-c", "read -P 0 10M 1M", "-c", fmt.Sprintf("read -P 7 %d 512", size-512)},
		} {
			if out, err := exec.Command(command[0], append(command[1:], f.Name())...).CombinedOutput(); err != nil {
				t.Errorf("%s with %d bytes: %v: %s", command[0], size, err, out)
			}
		}
	}
}
