package replica

import (
	"context"
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// TestRebuildKeepsWhatIsLeftOut rebuilds an index with a damaged frame that has no summary, so that
// no point is complete. The packs' data must survive the node's start and another rebuild.
func TestRebuildKeepsWhatIsLeftOut(t *testing.T) {
	mem := vfs.NewMem()
	src := newSource(t, 81)
	v := src.addVolume(1 << 20)
	n := newNode(t, mem, src, func(o *Options) { o.frameCacheBytes = 1 })
	v.write(0, src.random(256<<10))
	first := src.seal()
	v.write(512<<10, src.random(64<<10))

	second := src.seal()
	for _, p := range []*sourcePoint{first, second} {
		n.Advance(p.entry)
		n.wait(p, false)
		n.seal()
	}

	n.close()
	damage(t, mem, "node/replica/store/00000001.pack", 5000)
	n.must(mem.Remove("node/replica/store/00000001.heads"))

	sizes := func(dir string) map[string]int64 {
		t.Helper()
		names, err := mem.List(dir)
		if err != nil {
			t.Fatal(err)
		}

		all := map[string]int64{}
		for _, name := range names {
			info, err := mem.Stat(mem.PathJoin(dir, name))
			if err != nil {
				t.Fatal(err)
			}
			all[name] = info.Size()
		}

		return all
	}

	before := sizes("node/replica/store")
	out, err := RebuildIndex(context.Background(), n.opt, nil, false, func(int64, int64) {})
	if err != nil || out.Points != 0 || len(out.Left) != 2 || !out.Kept {
		t.Fatalf("rebuilt %+v, %v", out, err)
	}

	n.open()
	n.close()
	if left := sizes("node/replica/store"); len(left) >= len(before) {
		t.Errorf("%d of %d packs are left after a start: the test means nothing", len(left), len(before))
	}

	kept := sizes("node/replica/" + OldStoreDir)
	if len(kept) < 2 {
		t.Errorf("kept are %v", kept)
	}

	for name, size := range before {
		if kept[name] != size {
			t.Errorf("pack %s of %d bytes: %d are kept", name, size, kept[name])
		}
	}

	if _, err := RebuildIndex(context.Background(), n.opt, nil, false, func(int64, int64) {}); err == nil || !strings.Contains(err.Error(), OldStoreDir) {
		t.Errorf("a second rebuild: %v", err)
	}
	if after := sizes("node/replica/" + OldStoreDir); len(after) != len(kept) {
		t.Errorf("a second rebuild has changed what was kept: %v, %v", kept, after)
	}
}
