package replica

import (
	"bytes"
	"errors"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/weirstor/weir/intercept/durable"
	"github.com/weirstor/weir/intercept/durable/durabletest"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/raftstore/disk"
	"github.com/weirstor/weir/target"
	"github.com/weirstor/weir/tests/testenv"
)

// countedPacks is a file system that counts the reads of store packs.
type countedPacks struct {
	vfs.FS
	reads *atomic.Int64
}

func (c countedPacks) Open(name string, opts ...vfs.OpenOption) (vfs.File, error) {
	f, err := c.FS.Open(name, opts...)
	if err != nil || !strings.Contains(name, "/store/") {
		return f, err
	}
	return countedPack{f, c.reads}, nil
}

type countedPack struct {
	vfs.File
	reads *atomic.Int64
}

func (f countedPack) ReadAt(p []byte, off int64) (int, error) {
	f.reads.Add(1)
	return f.File.ReadAt(p, off)
}

// standbyCase is a node without a frame cache, whose standby disk holds a point of compressible
// content.
type standbyCase struct {
	*node
	src   *source
	v     *sourceVolume
	spec  DiskSpec
	first *sourcePoint
	reads *atomic.Int64 // of store packs

	locked, digests atomic.Bool
}

const standbySlots = 32

func newStandbyCase(t *testing.T) *standbyCase {
	c := &standbyCase{src: newSource(t, testenv.Seed(t)), reads: new(atomic.Int64)}
	c.v = c.src.addVolume(standbySlots<<16 + 512)

	c.node = newNode(t, nil, c.src, func(o *Options) {
		o.frameCacheBytes, o.FS = 1, countedPacks{o.FS, c.reads}
		o.Locked = func(ident.GroupID) bool { return c.locked.Load() }
		o.HasLock = func(ident.GroupID) bool { return c.digests.Load() }
	})

	c.spec = c.rawDisk(c.src, filepath.Join(t.TempDir(), "disk.raw"), disk.Refuse)
	content := make([]byte, len(c.v.content))
	for off := 0; off < len(content); off += 512 {
		copy(content[off:], c.src.random(64))
	}

	c.v.write(0, content)
	c.first = c.ingest(true)
	c.reads.Store(0)
	return c
}

func (c *standbyCase) ingest(disks bool) *sourcePoint {
	p := c.src.seal()
	c.Advance(p.entry)
	c.wait(p, disks)
	return p
}

// patch changes a few bytes in the second block of each slot.
func (c *standbyCase) patch() {
	for i := range int64(standbySlots) {
		c.v.write(i<<16+leaf.BlockSize+100, c.src.random(8))
	}
}

// checkRanges reads random ranges of a point, at any alignment, through both kinds of reader.
func (n *node) checkRanges(rng *rand.Rand, p *sourcePoint) {
	n.tb.Helper()
	q, err := n.Point(p.point)
	if err != nil {
		n.tb.Fatal(err)
	}

	for id, content := range p.content {
		local := n.LocalReader(p.point, id)
		for range 50 {
			off := rng.IntN(len(content)) &^ []int{0, 511, 4095}[rng.IntN(3)]
			want := content[off:min(len(content), off+[]int{1, 512, 4096, 9000, 64 << 10, 200 << 10}[rng.IntN(6)])]
			a, b := bytes.Repeat([]byte{0xee}, len(want)), bytes.Repeat([]byte{0xee}, len(want))
			if err := q.ReadAt(id, a, int64(off)); err != nil || !local.TryRead(b, int64(off)) || !bytes.Equal(a, want) || !bytes.Equal(b, want) {
				n.tb.Fatalf("point %d differs in %d+%d: %v", p.entry.Number, off, len(want), err)
			}
		}
	}
}

// Ingesting small changes and reading points uses the store only for the blocks that the standby
// disk lacks.
func TestStandbyDiskSparesTheStore(t *testing.T) {
	c := newStandbyCase(t)
	c.check(c.first)
	c.checkRanges(c.src.rng, c.first)

	if got := c.reads.Swap(0); got != 0 {
		t.Errorf("reading the disk's own point took %d reads of the store", got)
	}

	c.patch()
	second := c.ingest(true)
	if got := c.reads.Swap(0); got > standbySlots+standbySlots/8 { // the disk checks the old frames, and reads the new blocks, which share frames
		t.Errorf("patching %d blocks took %d reads of the store", standbySlots, got)
	}

	c.check(c.first)
	if got := c.reads.Swap(0); got != standbySlots {
		t.Errorf("reading the previous point took %d reads of the store, want one for each of the %d changed blocks", got, standbySlots)
	}

	c.checkRanges(c.src.rng, c.first)
	c.shows(c.spec, second)
}

// A standby disk gets a block that has the leaf of the one it replaces, and is not read in place of
// the earlier block. The block counts as changed, unless a later point has the earlier content again.
func TestCollidingBlockIsAChange(t *testing.T) {
	c := newStandbyCase(t)
	a, b := forgedBlocks(t)
	const off = 3 * leaf.BlockSize

	var points []*sourcePoint
	for _, block := range [][]byte{a, b, a} {
		c.v.write(off, block)
		points = append(points, c.ingest(true))
		c.shows(c.spec, points[len(points)-1])
		for _, p := range points {
			c.check(p)
		}
	}

	for i, want := range []int{1, 0} {
		reader, err := c.Point(points[i+1].point)
		if err != nil {
			t.Fatal(err)
		}
		x, err := reader.ExplainSince(t.Context(), c.v.id, points[0].point, 0, 0, 10)
		if err != nil || len(x.Changes) != want || want == 1 && x.Changes[0].Off != off {
			t.Errorf("changes up to write %d: %+v, %v", i+2, x.Changes, err)
		}
	}
}

// A patched block is fetched once, not by both the decoder and the point builder.
func TestOldBlockIsFetchedOnce(t *testing.T) {
	c := newStandbyCase(t)
	c.detachAll(t)
	c.patch()
	second := c.ingest(false)
	if got := c.reads.Load(); got != standbySlots {
		t.Errorf("patching %d blocks took %d reads of the store", standbySlots, got)
	}
	c.check(second)
}

func (c *standbyCase) detachAll(t *testing.T) {
	c.SetDisks(nil)
	testenv.Eventually(t, "the disk is detached", func() error {
		if len(c.Disks()) > 0 {
			return errors.New("it is still listed")
		}
		return nil
	})
}

// A detached disk belongs to its new user, and is not read any more, even by a reader that has used
// it.
//
//weir:race
func TestDetachedDiskIsNotRead(t *testing.T) {
	c := newStandbyCase(t)
	local, got := c.LocalReader(c.first.point, c.v.id), make([]byte, 2<<16)
	if !local.TryRead(got, 0) || c.reads.Load() != 0 {
		t.Fatal("the disk was not read")
	}
	c.detachAll(t)
	if !local.TryRead(got, 0) || !bytes.Equal(got, c.v.content[:len(got)]) || c.reads.Load() == 0 {
		t.Error("after the detach, the point was not read from the store")
	}
}

// TestDamagedStandbyDiskIsNotBelieved checks G9. Whatever happens to an open standby disk, points
// are ingested and read correctly.
func TestDamagedStandbyDiskIsNotBelieved(t *testing.T) {
	inEachSlot := func(p []byte, at int64) func(*os.File) error {
		return func(f *os.File) (err error) {
			for i := range int64(standbySlots) {
				_, writeErr := f.WriteAt(p, i<<16+at)
				err = errors.Join(err, writeErr)
			}
			return err
		}
	}

	for name, damage := range map[string]func(*os.File) error{
		"changed byte": inEachSlot([]byte{1}, leaf.BlockSize+300),
		"zeroed page":  inEachSlot(leaf.ZeroPage[:], leaf.BlockSize),
		"overwritten":  inEachSlot(bytes.Repeat([]byte("host"), 1<<14), 0),
		"truncated":    func(f *os.File) error { return f.Truncate(70000) },
		"deleted":      func(f *os.File) error { return os.Remove(f.Name()) },
	} {
		t.Run(name, func(t *testing.T) {
			c := newStandbyCase(t)
			f, err := os.OpenFile(c.spec.Place, os.O_WRONLY, 0)
			if err == nil {
				err = errors.Join(damage(f), f.Close())
			}
			if err != nil {
				t.Fatal(err)
			}

			c.check(c.first)
			c.checkRanges(c.src.rng, c.first)
			c.patch()
			second := c.ingest(false)
			c.check(second)
			c.detachAll(t)
			c.check(second)
		})
	}
}

// The standby disk stands in for damaged frames, but does not hide them from a check of the store.
func TestStandbyDiskDoesNotHideDamage(t *testing.T) {
	c := newStandbyCase(t)
	packs, err := filepath.Glob(filepath.Join(c.opt.Dir, "store", "*.pack"))
	if err != nil || len(packs) == 0 {
		t.Fatalf("store packs %v: %v", packs, err)
	}

	damage(t, vfs.Default, packs[0], 1000)
	c.check(c.first)
	q, err := c.Point(c.first.point)
	if err != nil {
		t.Fatal(err)
	}
	if err := q.ReadStored(c.v.id, make([]byte, len(c.v.content)), 0); !errors.As(err, new(*target.MediumError)) {
		t.Errorf("reading the store: %v, want a medium error", err)
	}
	if r, err := c.ScrubLocal(t.Context(), ScheduledScrub{}); err != nil || len(r.Damages) > 0 || r.Repaired == 0 {
		t.Errorf("the scrub did not repair the store from the disk: %+v, %v", r, err)
	}
	if err := q.ReadStored(c.v.id, make([]byte, len(c.v.content)), 0); err != nil {
		t.Errorf("reading the repaired store: %v", err)
	}
}

// A detached disk stands in for a damaged frame, except for the block that its machine has changed.
// Only that block is lost.
func TestRepairFromDetachedDisk(t *testing.T) {
	c := newStandbyCase(t)
	c.detachAll(t)
	packs, err := filepath.Glob(filepath.Join(c.opt.Dir, "store", "*.pack"))
	q, openErr := c.Point(c.first.point)
	if err := errors.Join(err, openErr); err != nil || len(packs) == 0 {
		t.Fatalf("store packs %v: %v", packs, err)
	}

	damage(t, vfs.Default, packs[0], 1000)
	c.check(c.first)
	var bad *target.MediumError
	if err := q.ReadStored(c.v.id, make([]byte, len(c.v.content)), 0); !errors.As(err, &bad) {
		t.Fatalf("reading the store: %v, want a medium error", err)
	}

	changed, theirs := target.Range{Off: bad.Off + leaf.BlockSize, Len: leaf.BlockSize}, bytes.Clone(c.v.content)
	theirs[changed.Off]++
	if err := os.WriteFile(c.spec.Place, theirs, 0o600); err != nil {
		t.Fatal(err)
	}
	if err := q.ReadAt(c.v.id, make([]byte, 512), changed.Off); err == nil {
		t.Error("the machine's write was returned as content of the point")
	}

	r, err := c.ScrubLocal(t.Context(), ScheduledScrub{})
	if err != nil || len(r.Damages) != 1 || r.Damages[0].Off != changed.Off || r.Damages[0].Len != changed.Len {
		t.Errorf("scrub: %+v, %v; want only %v", r, err, changed)
	}
	if lost, err := q.Lost(c.v.id, []target.Range{{Len: 1 << 30}}, 10); err != nil || !slices.Equal(lost, []target.Range{changed}) {
		t.Errorf("lost ranges %v, %v; want %v", lost, err, changed)
	}
	if got, err := os.ReadFile(c.spec.Place); err != nil || !bytes.Equal(got, theirs) {
		t.Errorf("the machine's disk was changed: %v", err)
	}
}

// A LocalReader works only while the node has its point and is open.
func TestLocalReaderFollowsItsPoint(t *testing.T) {
	c := newStandbyCase(t)
	c.patch()
	second := c.src.seal()
	old, early, got := c.LocalReader(c.first.point, c.v.id), c.LocalReader(second.point, c.v.id), make([]byte, 2*leaf.BlockSize)
	if !old.TryRead(got, 0) || old.TryRead(got, int64(len(c.v.content))-1) || early.TryRead(got, 0) {
		t.Error("want a read of the ingested point only, and only within the volume")
	}

	c.Advance(second.entry)
	c.wait(second, true)
	if !early.TryRead(got, 0) || !bytes.Equal(got, c.v.content[:len(got)]) {
		t.Error("the point cannot be read after it was ingested")
	}

	c.Reconcile(c.src.group, kept([]*sourcePoint{second}))

	testenv.Eventually(t, "the first point is forgotten", func() error {
		if !old.TryRead(got, 0) {
			return nil
		}
		if !bytes.Equal(got, c.first.content[c.v.id][:len(got)]) {
			t.Fatal("a point that is being forgotten has other content")
		}
		return errors.New("it can be read")
	})

	c.close()
	if early.TryRead(got, 0) {
		t.Error("a closed node was read")
	}
}

// Points read correctly while the disk is being updated, lags behind, or holds another timeline.
//
//weir:race
func TestRandomEpochsBesideStandbyDisk(t *testing.T) {
	src := newSource(t, testenv.Seed(t))
	src.addVolume(600<<10 + 512)
	n := newNode(t, nil, src, nil)
	spec := n.rawDisk(src, filepath.Join(t.TempDir(), "disk.raw"), disk.Refuse)

	for i := range 12 {
		if i == 5 {
			src.volumes[0].grow(900 << 10)
		} else if i == 9 {
			src.back(src.points[6])
		}
		src.mutate(6)
		p := src.seal()
		n.Advance(p.entry)
		n.wait(p, false)
		n.checkRanges(src.rng, p)
		n.checkRanges(src.rng, src.points[src.rng.IntN(i+1)])
	}

	last := src.points[len(src.points)-1]
	n.wait(last, true)
	n.shows(spec, last)
}

// TestCrashBesideStandbyDisk cuts the power before each operation while points are ingested and
// applied, and leaves the disk with sectors of two points. The restarted node ingests and reads all
// points correctly while it repairs the disk.
func TestCrashBesideStandbyDisk(t *testing.T) {
	seed, dir := testenv.Seed(t), t.TempDir()
	src, rec := newSource(t, seed), durabletest.New(t, seed)
	v := src.addVolume(128 << 10)

	if err := durable.MkdirAll(rec, dir); err != nil { // for the sidecar; the disk itself is a real file
		t.Fatal(err)
	}

	var current atomic.Int64
	if rec.See = func() any { return int(current.Load()) }; testing.Short() {
		rec.Stride = 4
	}

	n := newNode(t, rec, src, func(o *Options) { o.Workers = 1 })
	spec := n.rawDisk(src, filepath.Join(dir, "disk.raw"), disk.Resync)
	v.write(0, src.random(len(v.content)))

	for i := range 4 {
		if current.Store(int64(i)); i == 1 {
			rec.Start()
		}
		for range 8 {
			v.write(src.rng.Int64N(int64(len(v.content))-1000), src.random(1000))
		}
		p := src.seal()
		n.Advance(p.entry)
		n.wait(p, true)
	}

	crashes := rec.Stop()
	n.close()

	for _, c := range crashes {
		i := c.Seen.(int)
		torn := slices.Clone(src.points[i-1].content[v.id])
		for at := 0; at < len(torn); at += 512 {
			if src.rng.IntN(2) == 0 {
				copy(torn[at:at+512], src.points[i].content[v.id][at:])
			}
		}

		if err := os.WriteFile(spec.Place, torn, 0o600); err != nil {
			t.Fatal(err)
		}

		n := newNode(t, c.FS, src, nil)
		n.SetDisks([]DiskSpec{spec})

		for _, p := range src.points {
			n.Advance(p.entry)
			n.wait(p, false)
			n.check(p)
		}

		last := src.points[len(src.points)-1]
		n.wait(last, true)
		n.shows(spec, last)
		n.close()
	}
}
