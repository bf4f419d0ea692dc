package firstboot

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// A file of the boot settings is read up to the size limit, and rejected if it is larger.
func TestReadSmall(t *testing.T) {
	path := filepath.Join(t.TempDir(), "user-data")
	for size, fine := range map[int64]bool{
		0:                    true,
		bootFileBytesMax:     true,
		bootFileBytesMax + 1: false,
		1 << 40:              false,
	} {
		if err := os.WriteFile(path, nil, 0o600); err != nil {
			t.Fatal(err)
		}
		if err := os.Truncate(path, size); err != nil {
			t.Fatal(err)
		}
		b, err := readSmall(path, bootFileBytesMax)
		if fine != (err == nil) || fine && int64(len(b)) != size || !fine && !strings.Contains(err.Error(), "user-data is larger") {
			t.Errorf("%d bytes: %d read, %v", size, len(b), err)
		}
	}
}
