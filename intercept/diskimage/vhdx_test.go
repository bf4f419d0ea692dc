package diskimage

import (
	"bytes"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/weirstor/weir/tests/testenv"
)

// madeVHDX returns an image with sevens in its last block. It has 5 GiB, so that its table contains
// a bitmap entry.
func madeVHDX(t testing.TB) []byte {
	testenv.Need(t, "qemu-img")
	path := filepath.Join(t.TempDir(), "x")
	out, err := exec.Command("sh", "-ec", `qemu-img create -f vhdx -o block_size=1M "$0" 5G; qemu-io -c "write -P 7 5119M 1M" "$0"`, path).CombinedOutput()
	if err != nil {
		t.Fatalf("%v: %s", err, out)
	}
	b, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	return b
}

func TestVHDXPlace(t *testing.T) {
	b := madeVHDX(t)
	v, err := ReadVHDX(bytes.NewReader(b))
	if err != nil || v.Size != 5<<30 || v.Sector != 512 {
		t.Fatalf("%+v, %v", v, err)
	}
	if at, err := v.Offset(v.Size - 1); err != nil || b[at] != 7 {
		t.Errorf("the last byte lies at %d, %v", at, err)
	}
	if at, err := v.Offset(v.Size - 1 - v.Block); err != nil || at != 0 {
		t.Errorf("a hole lies at %d, %v", at, err)
	}
}

// FuzzVHDX corrupts the start of each table of an image.
func FuzzVHDX(f *testing.F) {
	image := madeVHDX(f)[:4<<20]
	for _, table := range []uint8{1, 3, 32, 48, 49} {
		f.Add(table, uint8(3), []byte{0xff})
	}

	f.Fuzz(func(t *testing.T, table, off uint8, other []byte) {
		b := bytes.Clone(image)
		copy(b[int(table%64)*vhdxTable+int(off):], other)
		if v, err := ReadVHDX(bytes.NewReader(b)); err == nil {
			for _, off := range []int64{0, v.Size - 1} {
				if at, _ := v.Offset(off); at < 0 {
					t.Errorf("byte %d lies at %d", off, at)
				}
			}
		}
	})
}
