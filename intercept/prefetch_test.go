package intercept

import (
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/intercept/vfs"
)

// coldDisk is the OS file system with a cold cache, so every read of a log or base waits. It counts
// the reads that touch a page that was not prefetched.
type coldDisk struct {
	vfs.OS
	mu        sync.Mutex
	announced map[coldPage]bool
	missed    int
}

type coldPage struct {
	name string
	page int64
}

func (c *coldDisk) Create(name string) (vfs.File, error) {
	f, err := c.OS.Create(name)
	if err != nil || !strings.HasSuffix(name, rawSuffix) && !strings.HasSuffix(name, ".seg") {
		return f, err
	}
	return coldFile{f, c, name}, nil
}

// misses returns the count and resets the disk's state.
func (c *coldDisk) misses() (n int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	n, c.missed, c.announced = c.missed, 0, map[coldPage]bool{}
	return n
}

type coldFile struct {
	vfs.File
	of   *coldDisk
	name string
}

// touch reports whether any of the pages is new.
func (f coldFile) touch(off, n int64) (fresh bool) {
	for page := off / leaf.BlockSize; page*leaf.BlockSize < off+n; page++ {
		fresh = fresh || !f.of.announced[coldPage{f.name, page}]
		f.of.announced[coldPage{f.name, page}] = true
	}
	return fresh
}

func (f coldFile) Prefetch(off, n int64) {
	f.of.mu.Lock()
	defer f.of.mu.Unlock()
	f.touch(off, n)
}

func (f coldFile) wait(off int64, n int) {
	time.Sleep(500 * time.Microsecond)
	f.of.mu.Lock()
	defer f.of.mu.Unlock()
	if f.touch(off, int64(n)) {
		f.of.missed++
	}
}

func (f coldFile) ReadAt(p []byte, off int64) (int, error) {
	f.wait(off, len(p))
	return f.File.ReadAt(p, off)
}

func (f coldFile) ReadvAt(bufs [][]byte, off int64) error {
	n := 0
	for _, p := range bufs {
		n += len(p)
	}
	f.wait(off, n)
	return f.File.ReadvAt(bufs, off)
}

// Packaging, saving to a shadow and destaging each wait for their first scattered block only, and
// prefetch the others.
func TestScatteredReadsAreAnnounced(t *testing.T) {
	const blocks, apart = 200, 4 * leaf.BlockSize
	disk := &coldDisk{announced: map[coldPage]bool{}}
	g, _ := create(t, Options{FS: disk, LogBudget: 256 * mib, foreground: true})
	defer closeGroup(t, g)

	v := mustCreateVolume(t, g, "v", blocks*apart)
	old, fresh := fill(1, blocks*apart), fill(2, leaf.BlockSize)
	mustWrite(t, v, 0, old)
	end := seal(t, g, "")
	commit(t, g, next(t, g))
	awaitDestaged(t, g, end)

	for off := int64(0); off < blocks*apart; off += apart {
		mustWrite(t, v, off, fresh)
	}

	end = seal(t, g, "")
	e := next(t, g)
	disk.misses()

	for off := int64(0); off < blocks*apart; off += apart {
		expect(t, "old content", e.Volumes()[0].Old, off, old[off:][:leaf.BlockSize])
		expect(t, "new content", e.Volumes()[0].New, off, fresh)
	}

	if n := disk.misses(); n != 2 {
		t.Errorf("%d reads of the two views were not announced, want 2", n)
	}

	g.SetReplication(false)
	awaitDestaged(t, g, end)
	if n := disk.misses(); n != 2 {
		t.Errorf("%d reads of saving and destaging were not announced, want 2", n)
	}

	commit(t, g, e)
}
