package durable

import (
	"fmt"
	"os"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/weirstor/weir/intercept/vfs"
	"github.com/weirstor/weir/tests/testenv"
)

// Another program takes every free byte after each write. A record can still be replaced far more
// often than the spare has pages, and new files can use nearly all of it.
func TestSpareOutlastsAnotherProgram(t *testing.T) {
	testenv.NeedRoot(t, "mount a file system")
	const spareBytes = 256 << 10
	dir := t.TempDir()

	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}

	must(syscall.Mount("tmpfs", dir, "tmpfs", 0, "size=1m"))
	defer func() { must(syscall.Unmount(dir, syscall.MNT_DETACH)) }()

	other, err := os.Create(filepath.Join(dir, "other"))
	must(err)
	defer other.Close()

	spare := NewSpare(vfs.OS{}, filepath.Join(dir, "spare"), spareBytes)
	must(spare.Refill())
	write := func(files Files, name, content string) error {
		_, _ = other.Write(make([]byte, 1<<20)) // it fails once the disk is full
		return files.Replace(filepath.Join(dir, name), []byte(content))
	}

	if err := write(Files{}, "record", "first"); !vfs.IsNoSpace(err) {
		t.Fatalf("without the spare: %v", err)
	}

	files := Files{}.WithSpare(spare)
	for i := range 200 {
		must(write(files, "record", fmt.Sprint(i)))
	}

	if got := read(t, filepath.Join(dir, "record")); got != "199" {
		t.Errorf("the record is %q", got)
	}

	created := 0
	for ; write(files, fmt.Sprint(created), "new") == nil; created++ {
	}

	if want := spareBytes/os.Getpagesize() - 1; created != want {
		t.Errorf("%d files were created, want %d", created, want)
	}

	must(other.Truncate(0))
	must(spare.Refill())
	if info, err := os.Stat(filepath.Join(dir, "spare")); err != nil || info.Size() != spareBytes {
		t.Errorf("the spare was not refilled: %v, %v", info, err)
	}
}
