package vfs

import (
	"errors"
	"path/filepath"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/weirstor/weir/intercept/durable"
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

// Reread evicts written data from the page cache without changing the content.
func TestRereadForgets(t *testing.T) {
	dir := t.TempDir()
	names := []string{"log", "other", "not asked for"}
	var files []File
	for _, name := range names {
		f, err := OS{}.Create(filepath.Join(dir, name))
		must(t, err)
		defer f.Close()
		must(t, f.WritevAt([][]byte{make([]byte, 1<<20), []byte(name)}, 0))
		if !cached(t, f) {
			t.Skip("what was just written is not cached here")
		}
		files = append(files, f)
	}
	must(t, OS{}.MkdirAll(filepath.Join(dir, "folder")))
	must(t, durable.Reread(FS(OS{}), dir, func(name string) bool { return name == names[0] || name == names[1] }))
	for i, f := range files {
		if got, want := cached(t, f), i == 2; got != want {
			t.Errorf("%s: cached %v, want %v", names[i], got, want)
		}
		p := make([]byte, len(names[i]))
		if _, err := f.ReadAt(p, 1<<20); err != nil || string(p) != names[i] {
			t.Errorf("%s holds %q, %v", names[i], p, err)
		}
	}
	must(t, durable.Reread(FS(OS{}), filepath.Join(dir, "absent"), func(string) bool { return true }))
}
