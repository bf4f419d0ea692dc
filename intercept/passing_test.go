package intercept

import (
	"cmp"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/intercept/vfs"
)

// cacheUse is the file system of the machine. It counts the bytes of bases and shadows that are read, and dropped from the page cache.
type cacheUse struct {
	vfs.OS
	read, dropped atomic.Int64
}

func (c *cacheUse) Create(name string) (vfs.File, error) {
	f, err := c.OS.Create(name)
	if err != nil || !strings.HasSuffix(filepath.Base(name), rawSuffix) {
		return f, err
	}
	return cacheUser{f, c}, nil
}

type cacheUser struct {
	vfs.File
	of *cacheUse
}

func (f cacheUser) ReadAt(p []byte, off int64) (int, error) {
	f.of.read.Add(int64(len(p)))
	return f.File.ReadAt(p, off)
}

func (f cacheUser) Drop(off, n int64) {
	f.of.dropped.Add(n)
	f.File.Drop(off, n)
}

func cacheUseGroup(t *testing.T) (*Group, *Volume, *cacheUse) {
	t.Helper()
	use := new(cacheUse)
	g, _ := create(t, Options{FS: use, LogBudget: 512 * mib, EpochBytes: 128 * mib, foreground: true})
	return g, mustCreateVolume(t, g, "v", 2*passingLeast), use
}

// A burst that fills a volume leaves the page cache. One that overwrites stays, and so do a few large writes.
func TestFillPassesThroughTheCache(t *testing.T) {
	g, v, use := cacheUseGroup(t)
	defer closeGroup(t, g)
	for i, c := range []struct {
		what            string
		off, n, dropped int64
	}{
		{"filling", 0, passingLeast, passingLeast},
		{"overwriting", 0, passingLeast, 0},
		{"a few large writes", passingLeast, 4 * mib, 0},
	} {
		content := fill(byte(i+1), int(c.n))
		mustWrite(t, v, c.off, content)
		end := seal(t, g, "")
		commit(t, g, next(t, g))
		awaitDestaged(t, g, end)
		if got := use.dropped.Swap(0); got != c.dropped {
			t.Errorf("%s drops %d bytes, want %d", c.what, got, c.dropped)
		}
		expect(t, c.what, v, c.off, content)
	}
}

// Where a fill has overflowed, the previous point is zeroes: they are read neither from the shadow nor from the base.
func TestOverflowedFillReadsNoOldContent(t *testing.T) {
	g, v, use := cacheUseGroup(t)
	defer closeGroup(t, g)
	seal(t, g, "")
	commit(t, g, next(t, g))
	g.SetReplication(false)
	mustWrite(t, v, 0, fill(1, 4*mib))
	awaitDestaged(t, g, seal(t, g, ""))
	e := next(t, g)
	use.read.Store(0)
	expect(t, "the previous point", e.Volumes()[0].Old, 0, make([]byte, 4*mib))
	if n := use.read.Load(); n > 0 {
		t.Errorf("%d bytes were read", n)
	}
	commit(t, g, e)
}

// A fill that overflows the log stays cached: it is still to be packaged, from the base.
func TestOverflowedFillStaysCached(t *testing.T) {
	use := new(cacheUse)
	g, _ := create(t, Options{FS: use, LogBudget: 4 * passingLeast, EpochBytes: 128 * mib, foreground: true})
	defer closeGroup(t, g)
	const size = 8 * passingLeast
	v, content := mustCreateVolume(t, g, "v", size), fill(1, passingLeast)
	var first ident.Seq
	for off := int64(0); off < size; off += passingLeast {
		mustWrite(t, v, off, content)
		first = cmp.Or(first, seal(t, g, ""))
	}
	awaitDestaged(t, g, first)
	if n := use.dropped.Load(); n > 0 {
		t.Errorf("%d bytes were dropped", n)
	}
}
