package intercept

import (
	"cmp"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/intercept/vfs"
)

// cacheUse is the OS file system. For bases and shadows it counts the bytes that are read,
// prefetched and dropped from the page cache, and hole lookups.
type cacheUse struct {
	vfs.OS
	read, prefetched, dropped, asked atomic.Int64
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

// A burst that fills a volume with incompressible data is evicted from the page cache. Overwrites,
// compressible data and a few large writes stay cached.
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

// After a fill has overflowed, the previous point's zeroes are read from neither the shadow nor the
// base.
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

func (f cacheUser) Prefetch(_, n int64) { f.of.prefetched.Add(n) }

// Small reads of a point put no page of a hole into the page cache, but still find data that has
// appeared where the leaves are zero.
func TestSmallReadsSkipHoles(t *testing.T) {
	const page, pages = 2 * leaf.BlockSize, 20
	g, v, use := cacheUseGroup(t)
	defer closeGroup(t, g)

	seal(t, g, "")
	commit(t, g, next(t, g))
	for i := range int64(pages) {
		mustWrite(t, v, 2*i*page, fill(1, page))
	}

	seal(t, g, "")
	e := next(t, g)
	defer commit(t, g, e)

	_, err := v.base.file.WriteAt(fill(2, page), 4*mib)
	must(t, err)
	old := e.Volumes()[0].Old.(*view)
	use.read.Store(0)
	old.pin.content.prefetch(nil, old.base, 0, page, &old.pin.pastPoint)

	for i := range int64(pages) {
		expect(t, "a hole", old, 2*i*page, make([]byte, page))
	}

	if read, prefetched := use.read.Load(), use.prefetched.Load(); read > 0 || prefetched > 0 {
		t.Errorf("%d bytes were read, and %d were prefetched", read, prefetched)
	}
	if err := old.ReadAt(make([]byte, page), 4*mib); !isDamage(err) {
		t.Errorf("a read of foreign data: %v", err)
	}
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
