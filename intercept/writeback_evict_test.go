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

// cacheUse is the OS file system. For bases and shadows it counts the bytes read, the bytes dropped from the page cache, and hole lookups.
type cacheUse struct {
	vfs.OS
	read, dropped, asked atomic.Int64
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

func (f cacheUser) NextData(off int64) (int64, error) {
	f.of.asked.Add(1)
	return f.File.NextData(off)
}

func (f cacheUser) Drop(off, n int64) {
	f.of.dropped.Add(n)
	f.File.Drop(off, n)
}

func cacheUseGroup(t *testing.T) (*Group, *Volume, *cacheUse) {
	t.Helper()
	use := new(cacheUse)
	g, _ := create(t, Options{FS: use, LogBudget: 512 * mib, EpochBytes: 128 * mib, foreground: true})
	return g, mustCreateVolume(t, g, "v", 3*evictLayerBytesMin), use
}

// A burst that fills a volume with incompressible data is evicted from the page cache. Overwrites, compressible data and a few large writes
// stay cached.
//
//weir:race-soak-only
func TestFillPassesThroughTheCache(t *testing.T) {
	g, v, use := cacheUseGroup(t)
	defer closeGroup(t, g)
	random := randomPage(evictLayerBytesMin + 1)
	for _, c := range []struct {
		what         string
		content      []byte
		off, dropped int64
	}{
		{"filling", random[1:], 0, evictLayerBytesMin},
		{"overwriting", random[:evictLayerBytesMin], 0, 0},
		{"what compresses", fill(1, evictLayerBytesMin), evictLayerBytesMin, 0},
		{"a few large writes", random[:4*mib], 2 * evictLayerBytesMin, 0},
	} {
		mustWrite(t, v, c.off, c.content)
		end := seal(t, g, "")
		commit(t, g, next(t, g))
		awaitDestaged(t, g, end)
		if got := use.dropped.Swap(0); got != c.dropped {
			t.Errorf("%s drops %d bytes, want %d", c.what, got, c.dropped)
		}
		expect(t, c.what, v, c.off, c.content)
	}
}

// After a fill has overflowed, the previous point's zeroes are read from neither the shadow nor the base.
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

// A fill that overflows the log stays cached, because it must still be packaged from the base.
//
//weir:race-soak-only
func TestOverflowedFillStaysCached(t *testing.T) {
	use := new(cacheUse)
	g, _ := create(t, Options{FS: use, LogBudget: 4 * evictLayerBytesMin, EpochBytes: 128 * mib, foreground: true})
	defer closeGroup(t, g)
	const size = 8 * evictLayerBytesMin
	v, content := mustCreateVolume(t, g, "v", size), randomPage(evictLayerBytesMin)
	var first ident.Seq
	for off := int64(0); off < size; off += evictLayerBytesMin {
		mustWrite(t, v, off, content)
		first = cmp.Or(first, seal(t, g, ""))
	}
	awaitDestaged(t, g, first)
	if n := use.dropped.Load(); n > 0 {
		t.Errorf("%d bytes were dropped", n)
	}
}

// Reads of a point look up a hole once, and still see data that is destaged into it meanwhile.
func TestHoleIsAskedForOnce(t *testing.T) {
	g, v, use := cacheUseGroup(t)
	defer closeGroup(t, g)
	seal(t, g, "")
	commit(t, g, next(t, g))
	content := fill(1, mib)
	mustWrite(t, v, 8*mib, content)
	end := seal(t, g, "")
	e := next(t, g)
	use.asked.Store(0)
	for off := int64(0); off < 4*mib; off += holeMin {
		expect(t, "a hole", e.Volumes()[0].New, off, make([]byte, holeMin))
	}
	if n := use.asked.Load(); n != 1 {
		t.Errorf("the file was asked %d times", n)
	}
	g.SetReplication(false)
	awaitDestaged(t, g, end)
	expect(t, "what was a hole", e.Volumes()[0].New, 8*mib, content)
	commit(t, g, e)
}
