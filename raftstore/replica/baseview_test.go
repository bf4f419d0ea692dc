package replica

import (
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// A node without a peer takes in a point that replaces or discards damaged blocks: it needs only their leaves.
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
