package replica

import (
	"errors"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/raftstore/packs/storepack"
	"github.com/weirstor/weir/tests/testenv"
)

// mustScrub scrubs without a limit.
func mustScrub(t *testing.T, n *node) ScrubReport {
	t.Helper()
	r, err := n.Scrub(t.Context(), 0)
	if err != nil {
		t.Fatal(err)
	}
	return r
}

// damage overwrites bytes of a file.
func damage(t *testing.T, fs vfs.FS, name string, off int64) {
	t.Helper()
	f, err := fs.OpenReadWrite(name, "test")
	if err != nil {
		t.Fatal(err)
	}
	if _, err := f.WriteAt([]byte{1, 2, 3}, off); err != nil {
		t.Fatal(err)
	}
	if err := f.Close(); err != nil {
		t.Fatal(err)
	}
}

// TestScrubNamesPointsAndRanges damages data that two of three points share. Scrub reports exactly
// those two points and the range. It reports a missing pack with all its content, and no longer
// reports data that has been rewritten.
func TestScrubNamesPointsAndRanges(t *testing.T) {
	mem := vfs.NewMem()
	src := newSource(t, 36)
	v := src.addVolume(1 << 20)
	n := newNode(t, mem, src, func(o *Options) { o.frameCacheBytes = 1 })
	v.write(0, src.random(64<<10))
	v.write(512<<10, src.random(64<<10))
	first := src.seal()
	v.write(256<<10, src.random(4096))
	second := src.seal()
	v.write(0, src.random(64<<10))

	third := src.seal()
	for _, p := range []*sourcePoint{first, second, third} {
		n.Advance(p.entry)
		n.wait(p, false)
	}

	if r := mustScrub(t, n); len(r.Damages) != 0 || r.Packs == 0 || r.Bytes == 0 {
		t.Fatalf("scrub of a sound store: %+v", r)
	}

	n.close()
	damage(t, mem, "node/replica/store/00000001.pack", 5000)
	n.open()

	r := mustScrub(t, n)
	if len(r.Damages) != 1 {
		t.Fatalf("damages %+v, want one", r.Damages)
	}

	d := r.Damages[0]
	if d.Volume != v.id || d.Group != src.group || d.Off != 4096 || d.Len != 4096 || !slices.Equal(d.Points, []ident.Point{first.point, second.point}) || !errors.Is(d.Err, storepack.ErrDamaged) {
		t.Errorf("damage %+v, want the second block at %v and %v", d, first.point, second.point)
	}

	n.check(third)
	n.Reconcile(src.group, []Entry{third.entry})

	testenv.Until(t, "the points that are not kept are deleted", func() bool {
		_, err1 := n.Point(first.point)
		_, err2 := n.Point(second.point)
		return err1 != nil && err2 != nil
	})

	if r := mustScrub(t, n); len(r.Damages) != 0 {
		t.Errorf("damage of points that are gone: %+v", r.Damages)
	}

	n.close()
	names, err := mem.List("node/replica/store")
	if err != nil {
		t.Fatal(err)
	}

	for _, name := range names {
		if err := mem.Remove("node/replica/store/" + name); err != nil {
			t.Fatal(err)
		}
	}

	n.open()
	r = mustScrub(t, n)
	var lost int64
	for _, d := range r.Damages {
		lost += d.Len
		if !slices.Equal(d.Points, []ident.Point{third.point}) || !errors.Is(d.Err, storepack.ErrNotFound) {
			t.Errorf("damage %+v", d)
		}
	}

	if lost != 64<<10+64<<10+4096 {
		t.Errorf("%d bytes are lost, scrub names %d: %+v", 132<<10, lost, r.Damages)
	}
}

// A scrub repairs damage from a peer. Every point reads correctly again, and a second scrub finds
// nothing.
//
//weir:race
func TestScrubRepairs(t *testing.T) {
	mem := vfs.NewMem()
	src := newSource(t, 37)
	v := src.addVolume(1<<20 + 512)
	good := newNode(t, vfs.NewMem(), src, nil)
	n := newNode(t, mem, src, func(o *Options) { o.frameCacheBytes, o.Peer = 1, &peer{good} })

	points := []*sourcePoint{}
	for range 4 {
		v.write(0, src.random(100<<10))
		v.write(1<<20-8192, src.random(8192+512))
		src.mutate(10)
		points = append(points, src.seal())
	}

	for _, p := range points {
		for _, x := range []*node{good, n} {
			x.Advance(p.entry)
			x.wait(p, false)
		}
	}

	n.close()
	names, err := mem.List("node/replica/store")
	if err != nil || len(names) == 0 {
		t.Fatalf("%v, %v", names, err)
	}

	for _, name := range names {
		for off := int64(100); off < 200<<10; off += 20 << 10 {
			damage(t, mem, "node/replica/store/"+name, off)
		}
	}

	n.open()
	r := mustScrub(t, n)
	if len(r.Damages) != 0 || r.Repaired == 0 {
		t.Errorf("%d bytes are repaired, left: %+v", r.Repaired, r.Damages)
	}

	n.close()
	n.open()
	if r := mustScrub(t, n); len(r.Damages) != 0 || r.Repaired != 0 {
		t.Errorf("a second scrub repairs %d bytes, and leaves %+v", r.Repaired, r.Damages)
	}

	for _, p := range points {
		n.check(p)
	}
}

// nodeWithoutPacks returns a node that has ingested the points and then lost its store packs. Its
// peer is intact.
func nodeWithoutPacks(t *testing.T, fs vfs.FS, src *source, points ...*sourcePoint) *node {
	t.Helper()
	good := newNode(t, vfs.NewMem(), src, nil)
	n := newNode(t, fs, src, func(o *Options) { o.frameCacheBytes, o.Peer = 1, &peer{good} })
	for _, p := range points {
		for _, x := range []*node{good, n} {
			x.Advance(p.entry)
			x.wait(p, false)
		}
	}

	n.close()
	if err := fs.RemoveAll("node/replica/store"); err != nil {
		t.Fatal(err)
	}

	n.open()
	return n
}

// Two points share the first block of a damaged range. Repairing it for one point must not hide the
// rest of the other's range.
func TestScrubRepairsRangesThatShareABlock(t *testing.T) {
	src := newSource(t, 38)
	v := src.addVolume(1 << 20)
	v.write(0, src.random(2*4096))
	first := src.seal()
	v.write(4096, src.random(4096))

	second := src.seal()
	n := nodeWithoutPacks(t, vfs.NewMem(), src, first, second)
	for _, want := range []int64{3 * 4096, 0} {
		if r := mustScrub(t, n); len(r.Damages) != 0 || r.Repaired != want {
			t.Errorf("%d bytes are repaired, want %d; left: %+v", r.Repaired, want, r.Damages)
		}
	}

	n.check(first)
	n.check(second)
}

// Each write of a repair waits for the point that is being ingested. With one write per range, a
// scrub of a busy node takes minutes.
//
//weir:extra
func TestScrubRepairsScatteredBlocksInBatches(t *testing.T) {
	const blocks = 600
	src := newSource(t, 39)
	v := src.addVolume(blocks * 3 * 4096)
	for i := range int64(blocks) {
		v.write(i*3*4096, src.random(4096))
	}

	point := src.seal()
	var writes atomic.Int64
	n := nodeWithoutPacks(t, errorfs.Wrap(vfs.NewMem(), errorfs.InjectorFunc(func(op errorfs.Op) error {
		if op.Kind == errorfs.OpFileWriteAt && strings.Contains(op.Path, "/store/") {
			writes.Add(1)
		}
		return nil
	})), src, point)

	writes.Store(0)
	if r := mustScrub(t, n); len(r.Damages) != 0 || r.Repaired != blocks*4096 || writes.Load() > blocks/20 {
		t.Errorf("%d bytes are repaired with %d writes; left: %+v", r.Repaired, writes.Load(), r.Damages)
	}

	n.close()
	n.open()
	if r := mustScrub(t, n); len(r.Damages) != 0 || r.Repaired != 0 {
		t.Errorf("a second scrub repairs %d bytes, and leaves %+v", r.Repaired, r.Damages)
	}

	n.check(point)
}
