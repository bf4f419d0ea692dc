package slots

import (
	"errors"
	"os"
	"testing"

	"golang.org/x/sys/unix"
)

func TestSpaceCountsOnlyRemovedVersions(t *testing.T) {
	b := newBoot(t, "weir.version=1")
	var fs unix.Statfs_t
	if err := errors.Join(unix.Statfs(b.Dir, &fs), os.Truncate(b.versionDir("1/initrd"), 1<<40)); err != nil {
		t.Fatal(err)
	}

	m := Manifest{Files: map[string]Part{"initrd": {Bytes: int64(fs.Bavail)*int64(fs.Bsize) + 1<<39}}}
	if err := b.checkSpace(m, "1"); !errors.Is(err, ErrTooLarge) {
		t.Errorf("beside version 1: %v", err)
	}
	if err := b.checkSpace(m); err != nil {
		t.Errorf("in place of version 1: %v", err)
	}
}
