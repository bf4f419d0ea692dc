package vfs

import (
	"errors"
	"path/filepath"
	"testing"
	"unsafe"

	"golang.org/x/sys/unix"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// cached reports whether a file's first page is in the page cache. It asks mincore(2), because even
// a non-blocking read starts readahead, and succeeds if that ends first. File systems in memory
// reject such a read, which skips the test.
func cached(t *testing.T, f File) bool {
	t.Helper()
	page, err := unix.Mmap(f.(*osFile).fd(), 0, 1, unix.PROT_READ, unix.MAP_SHARED)
	must(t, err)
	var resident byte
	_, _, errno := unix.Syscall(unix.SYS_MINCORE, uintptr(unsafe.Pointer(&page[0])), 1, uintptr(unsafe.Pointer(&resident)))
	must(t, unix.Munmap(page))
	_, err = unix.Preadv2(f.(*osFile).fd(), [][]byte{make([]byte, 512)}, 0, unix.RWF_NOWAIT)
	if errno != 0 || err != nil && !errors.Is(err, unix.EAGAIN) {
		t.Skipf("the file system of %s does not tell what is cached: %v, %v", f.(*osFile).Name(), errno, err)
	}
	return resident&1 != 0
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
