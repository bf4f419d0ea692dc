package vfs

import (
	"errors"
	"path/filepath"
	"testing"

	"golang.org/x/sys/unix"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// cached reports whether a file's first page is in the page cache. A non-blocking read succeeds only then (preadv2(2), RWF_NOWAIT).
func cached(t *testing.T, f File) bool {
	t.Helper()
	_, err := unix.Preadv2(f.(*osFile).fd(), [][]byte{make([]byte, 512)}, 0, unix.RWF_NOWAIT)
	switch {
	case err == nil:
		return true
	case errors.Is(err, unix.EAGAIN):
		return false
	}
	t.Skipf("the file system of %s does not tell what is cached: %v", f.(*osFile).Name(), err)
	return false
}

func TestWritebackWaitsForTheDisk(t *testing.T) {
	f, err := OS{}.Create(filepath.Join(t.TempDir(), "base"))
	must(t, err)
	defer f.Close()
	must(t, f.WritevAt([][]byte{make([]byte, 4<<20)}, 0))
	must(t, Writeback(f))
	var st unix.Cachestat_t
	if err := unix.Cachestat(uint(f.(*osFile).fd()), &unix.CachestatRange{}, &st, 0); err != nil {
		t.Skipf("Linux tells of dirty pages since 6.5: %v", err)
	}
	cached(t, f) // skips in-memory file systems, whose pages stay dirty
	if st.Dirty+st.Writeback > 0 {
		t.Errorf("%d pages are dirty, %d being written", st.Dirty, st.Writeback)
	}
}
