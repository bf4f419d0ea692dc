package slots

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"

	"golang.org/x/sys/unix"
)

// ErrTooLarge means that the boot partition cannot hold an update beside the running version.
var ErrTooLarge = errors.New("the update is too large for the system disk")

// checkSpace checks that m fits once all versions except the kept ones are removed.
func (b *Boot) checkSpace(m Manifest, kept ...string) error {
	var partition unix.Statfs_t
	if err := unix.Statfs(b.Dir, &partition); err != nil {
		return err
	}

	available := int64(partition.Bavail) * int64(partition.Bsize)
	files, err := filepath.Glob(b.versionDir("*/*"))
	if err != nil {
		return err
	}

	for _, file := range files {
		if info, err := os.Stat(file); err == nil && !slices.Contains(kept, filepath.Base(filepath.Dir(file))) {
			available += info.Size()
		}
	}

	var needed int64
	for _, p := range m.Files {
		needed += p.Bytes
	}

	if needed > available {
		return fmt.Errorf("%w: version %s needs %d MiB, and %d MiB are available", ErrTooLarge, m.Version, needed>>20, available>>20)
	}
	return nil
}
