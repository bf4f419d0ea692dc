package replica

import (
	"bytes"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/weirstor/weir/intercept/leaf"
)

// A node without a peer can ingest a point that replaces or discards damaged blocks, because it
// needs only their leaves.
func TestDamagedBlocksCanBeReplaced(t *testing.T) {
	const size = 1 << 20
	mem, src := vfs.NewMem(), newSource(t, 92)
	v := src.addVolume(size)
	n := newNode(t, mem, src, func(o *Options) { o.frameCacheBytes = 1 })
	v.write(0, src.random(size))
	first := src.seal()
	n.Advance(first.entry)
	n.wait(first, false)
	n.close()

	names, err := mem.List("node/replica/store")
	if err != nil || len(names) == 0 {
		t.Fatalf("store packs %v: %v", names, err)
	}

	for _, name := range names {
		for off := int64(100); off < 900<<10; off += 12 << 10 {
			damage(t, mem, "node/replica/store/"+name, off)
		}
	}

	n.open()
	v.write(0, src.random(size/2))
	v.zero(size/2, size/2)
	second := src.seal()
	n.Advance(second.entry)
	n.wait(second, false)
	n.check(second)
}

// coldPacks is a file system on which every read of a store pack waits. It counts the prefetch
// hints.
type coldPacks struct {
	vfs.FS
	announced *atomic.Int64
}

func (c coldPacks) Open(name string, opts ...vfs.OpenOption) (vfs.File, error) {
	f, err := c.FS.Open(name, opts...)
	if err != nil || !strings.Contains(name, "/store/") {
		return f, err
	}
	return coldPack{f, c.announced}, nil
}

type coldPack struct {
	vfs.File
	announced *atomic.Int64
}

func (f coldPack) ReadAt(p []byte, off int64) (int, error) {
	time.Sleep(time.Millisecond)
	return f.File.ReadAt(p, off)
}

func (f coldPack) Prefetch(_, _ int64) error {
	f.announced.Add(1)
	return nil
}

// Once a node has waited for one block that a point patches, it prefetches the others.
func TestNodeAnnouncesWhatItPatches(t *testing.T) {
	const blocks, apart = 100, 16 * leaf.BlockSize
	disk, src := coldPacks{vfs.NewMem(), new(atomic.Int64)}, newSource(t, 93)
	v := src.addVolume(blocks * apart)
	n := newNode(t, disk, src, func(o *Options) { o.frameCacheBytes = 1 })
	v.write(0, src.random(blocks*apart))
	first := src.seal()
	n.Advance(first.entry)
	n.wait(first, false)
	n.close()
	n.open()

	for i := range int64(blocks) {
		v.write(i*apart+100, bytes.Repeat([]byte{1}, 8))
	}

	second := src.seal()
	n.Advance(second.entry)
	n.wait(second, false)

	if got := disk.announced.Load(); got < blocks-1 {
		t.Errorf("%d of %d reads were announced", got, blocks)
	}

	n.check(second)
}
