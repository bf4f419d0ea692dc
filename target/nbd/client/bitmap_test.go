package client_test

import (
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/weirstor/weir/target/nbd/client"
	"github.com/weirstor/weir/tests/testenv"
)

func TestReadDirtyBitmap(t *testing.T) {
	testenv.Need(t, "qemu-img", "qemu-io", "qemu-nbd")

	dir := t.TempDir()
	image := filepath.Join(dir, "disk.qcow2")
	for _, args := range [][]string{
		{"qemu-img", "create", "-f", "qcow2", image, "10G"},
		{"qemu-io", "-c", "write 0 4k", image},
		{"qemu-img", "bitmap", "--add", image, "changes"},
		{"qemu-io", "-c", "write 1M 4k", "-c", "write 9G 128k", image},
	} {
		if out, err := exec.Command(args[0], args[1:]...).CombinedOutput(); err != nil {
			t.Fatalf("%v: %v\n%s", args, err, out)
		}
	}

	place := client.Place{Network: "unix", Address: filepath.Join(dir, "nbd")}
	server := exec.CommandContext(t.Context(), "qemu-nbd", "--read-only", "--persistent", "--bitmap=changes", "--socket="+place.Address, image)
	if err := server.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = server.Wait() })

	var got [][2]int64
	collect := func(off, n int64) error {
		got = append(got, [2]int64{off, n})
		return nil
	}

	testenv.Eventually(t, "qemu-nbd serves the bitmap", func() error { return client.ReadDirtyBitmap(t.Context(), place, "changes", collect) })
	if want := [][2]int64{{1 << 20, 64 << 10}, {9 << 30, 128 << 10}}; !slices.Equal(got, want) {
		t.Errorf("dirty ranges %v, want %v", got, want)
	}
	if err := client.ReadDirtyBitmap(t.Context(), place, "other", collect); err == nil || !strings.Contains(err.Error(), "no dirty bitmap") {
		t.Errorf("a missing bitmap gave %v, want an error", err)
	}
}
