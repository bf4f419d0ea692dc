package disk

import (
	"bytes"
	"path/filepath"
	"testing"

	"golang.org/x/sys/unix"
)

// TestBurstLeavesTheCache: a burst of long writes is not in the page cache after its sync, and is on the disk.
func TestBurstLeavesTheCache(t *testing.T) {
	b, _, err := openRaw(filepath.Join(t.TempDir(), "disk"), true)
	if err != nil {
		t.Fatal(err)
	}
	defer b.Close()
	want := bytes.Repeat([]byte{7}, longWriteBytes)
	for off := int64(0); off < bulkBytes; off += longWriteBytes {
		if err := b.WriteAt(want, off); err != nil {
			t.Fatal(err)
		}
	}
	got := make([]byte, len(want))
	if err := b.Sync(); err != nil {
		t.Fatal(err)
	}
	if cached := cachedBytes(t, b.(*file)); cached > bulkBytes/2 {
		t.Errorf("%d of %d bytes are cached", cached, bulkBytes)
	}
	if err := b.ReadAt(got, bulkBytes-longWriteBytes); err != nil || !bytes.Equal(got, want) {
		t.Errorf("it reads %.8v: %v", got, err)
	}
}

// cachedBytes is how much of a file is in the page cache.
func cachedBytes(t *testing.T, b *file) int {
	t.Helper()
	var system unix.Statfs_t
	if err := unix.Fstatfs(int(b.f.Fd()), &system); err != nil || system.Type == unix.TMPFS_MAGIC {
		t.Skipf("needs a file system on a disk: %v", err)
	}
	var stat unix.Cachestat_t
	if err := unix.Cachestat(uint(b.f.Fd()), &unix.CachestatRange{}, &stat, 0); err != nil {
		t.Skipf("needs cachestat(2), which Linux has from 6.5 on: %v", err)
	}
	return int(stat.Cache) * unix.Getpagesize()
}
