package firstboot

import (
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/weirstor/weir/tests/testenv"
)

// TestLabels reads the labels of file systems created by the standard tools.
func TestLabels(t *testing.T) {
	for name, x := range map[string]struct {
		bytes int64
		make  []string
		want  string
	}{
		"ext4":          {16 << 20, []string{"mkfs.ext4", "-q", "-L", "weir-data"}, "weir-data"},
		"FAT12":         {1440 << 10, []string{"mkfs.vfat", "-n", "CIDATA"}, "CIDATA"},
		"FAT16":         {16 << 20, []string{"mkfs.vfat", "-F", "16", "-n", "CIDATA"}, "CIDATA"},
		"FAT32":         {64 << 20, []string{"mkfs.vfat", "-F", "32", "-n", "CIDATA"}, "CIDATA"},
		"FAT, no label": {16 << 20, []string{"mkfs.vfat"}, "NO NAME"},
		"FAT, changed":  {16 << 20, []string{"sh", "-c", `mkfs.vfat -n OLD "$0" && MTOOLS_SKIP_CHECK=1 mlabel -i "$0" ::CIDATA`}, "CIDATA"},
		"CD":            {0, []string{"sh", "-c", `mkdir "$0.d" && genisoimage -quiet -V cidata -o "$0" "$0.d"`}, "cidata"},
	} {
		t.Run(name, func(t *testing.T) {
			path := filepath.Join(t.TempDir(), "disk")
			if err := os.WriteFile(path, nil, 0o600); err != nil {
				t.Fatal(err)
			}
			if err := os.Truncate(path, x.bytes); err != nil {
				t.Fatal(err)
			}

			if x.make != nil {
				testenv.Need(t, x.make[0])
				if out, err := exec.Command(x.make[0], append(x.make[1:], path)...).CombinedOutput(); err != nil {
					t.Fatalf("%v: %s", err, out)
				}
			}

			if got := labelOf(path); got != x.want {
				t.Errorf("label %q, want %q", got, x.want)
			}
		})
	}
}

func FuzzLabel(f *testing.F) {
	fat := make([]byte, 4096)
	fat[510], fat[511] = 0x55, 0xAA
	fat[12], fat[13], fat[14], fat[16], fat[17], fat[22] = 2, 1, 1, 2, 16, 1
	copy(fat[54:], "FAT12")
	f.Add(fat)
	f.Add([]byte{})

	f.Fuzz(func(t *testing.T, b []byte) {
		path := filepath.Join(t.TempDir(), "disk")
		if err := os.WriteFile(path, b, 0o600); err != nil {
			t.Fatal(err)
		}
		labelOf(path)
	})
}
