package replica

import (
	"bytes"
	"errors"
	"math/rand/v2"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"

	"github.com/weirstor/weir/intercept/durable"
	"github.com/weirstor/weir/intercept/durable/durabletest"
	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/raftstore/disk"
	"github.com/weirstor/weir/raftstore/index"
	"github.com/weirstor/weir/raftstore/keys/keystest"
	"github.com/weirstor/weir/raftstore/packs/storepack"
	"github.com/weirstor/weir/replicate/chain"
	"github.com/weirstor/weir/replicate/codec"
	"github.com/weirstor/weir/replicate/pack"
	"github.com/weirstor/weir/tests/testenv"
)

// bulkBytes is the size of a write that goes into a bulk pack.
const bulkBytes = 1280 << 10

// bulkSource returns a source that makes bulk packs, with one volume.
func bulkSource(t *testing.T, seed uint64) (*source, *sourceVolume) {
	src := newSource(t, seed)
	src.encoder, src.large = codec.NewEncoder(codec.Options{AlwaysBulk: true, IndexBytes: -1}), true
	return src, src.addVolume(1536<<10 + 512)
}

// writeBulk writes compressible and incompressible slots at a random offset.
func (s *source) writeBulk(v *sourceVolume) {
	v.write(s.rng.Int64N(int64(len(v.content))-bulkBytes), append(s.words(bulkBytes/2), s.random(bulkBytes/2)...))
}

// ingest seals a point and waits until the node has stored it.
func (n *node) ingest(src *source) *sourcePoint {
	p := src.seal()
	n.Advance(p.entry)
	n.wait(p, false)
	return p
}

// linkedPack returns the path of a linked pack.
func (n *node) linkedPack() string {
	dir := n.fs.PathJoin(n.opt.Dir, "store")
	names, err := n.fs.List(dir)
	for _, name := range names {
		if strings.Contains(name, "-") {
			return n.fs.PathJoin(dir, name)
		}
	}
	n.tb.Fatalf("no linked pack among %v, %v", names, err)
	return ""
}

// The content of a bulk pack is written to the node's disk once. It outlives the wire pack, and
// reaches the standby disk.
//
//weir:race
func TestBulkPackIsLinked(t *testing.T) {
	src, v := bulkSource(t, 1)
	var appended atomic.Int64
	n := newNode(t, nil, src, func(o *Options) { o.FS = writeCounter{o.FS, &appended} })
	spec := n.rawDisk(src, filepath.Join(t.TempDir(), "standby"), disk.Refuse)
	v.write(0, src.random(bulkBytes))
	p := n.ingest(src)

	if got := appended.Load(); got > 2*index.SlotBytes {
		t.Errorf("%d bytes were appended to store packs", got)
	}

	testenv.Until(t, "the group's stored bytes count the pack once", func() bool {
		stored, _ := n.StoredBytes(src.group)
		return stored > bulkBytes*9/10 && stored < bulkBytes*11/10
	})

	for _, ref := range p.entry.Commit.Packs {
		if err := n.opt.Packs.Delete(ref.ID); err != nil {
			t.Fatal(err)
		}
	}

	n.wait(p, true)
	n.shows(spec, p)
	n.close()
	n.open()
	n.check(p)
}

// writeCounter counts the bytes that are written to store packs.
type writeCounter struct {
	vfs.FS
	bytes *atomic.Int64
}

type countedFile struct {
	vfs.File
	bytes *atomic.Int64
}

func (w writeCounter) OpenReadWrite(name string, c vfs.DiskWriteCategory, opts ...vfs.OpenOption) (vfs.File, error) {
	f, err := w.FS.OpenReadWrite(name, c, opts...)
	if err != nil || !strings.HasSuffix(name, ".pack") {
		return f, err
	}
	return countedFile{f, w.bytes}, nil
}

func (f countedFile) WriteAt(p []byte, off int64) (int, error) {
	f.bytes.Add(int64(len(p)))
	return f.File.WriteAt(p, off)
}

// Frames that cannot be linked are copied without being compressed again.
func TestBulkPackIsCopied(t *testing.T) {
	noLinks := errorfs.InjectorFunc(func(op errorfs.Op) error {
		if op.Kind == errorfs.OpLink {
			return syscall.EXDEV
		}
		return nil
	})

	for _, name := range []string{"encrypted", "no links", "landing log"} {
		t.Run(name, func(t *testing.T) {
			src, v := bulkSource(t, 2)
			var mem vfs.FS = vfs.NewMem()
			if name == "no links" {
				mem = errorfs.Wrap(mem, noLinks)
			}

			content := src.words(bulkBytes)
			n := newNode(t, mem, src, func(o *Options) {
				switch inHurry(o); name {
				case "encrypted":
					o.Keys = keystest.Ring(t, mem, "node/keys")
				case "landing log":
					for at := 0; at < bulkBytes; at += 4096 {
						clear(content[at+16 : at+4096])
					}
				}
				o.fastWireBytes = 0 // so that only the gateway uses S2
			})

			copy(content[512<<10:], secret)
			v.write(0, content)
			p := n.ingest(src)

			if linked, loose := n.store.PackStore.Linked(), n.framesOfType(storepack.TypeLoose); linked > 0 || loose < 19 {
				t.Errorf("%d linked packs, %d frames with the gateway's compression", linked, loose)
			}

			n.rebuild(func(string) {})
			if n.check(p); name == "encrypted" {
				n.close()
				keystest.Grep(t, mem, "node", secret)
			}
		})
	}
}

// TestBulkRandom mixes bulk packs with small changes, several volumes, growth, conversions,
// branches, forgotten points, compaction, recompression and rebuilds of the index. Every retained
// point reads as the source's, and the counts match the entries.
func TestBulkRandom(t *testing.T) {
	seed := testenv.Seed(t)
	src, first := bulkSource(t, seed)
	src.addVolume(1400 << 10)
	first.scheme = leaf.Scheme{}
	src.pieces = rand.New(rand.NewPCG(seed, 2))

	n := newNode(t, vfs.NewMem(), src, func(o *Options) { inHurry(o); o.builderBytes = []int64{1, 40 << 10, 8 << 20}[seed%3] })
	var keep []*sourcePoint
	linked := 0
	for i := range 12 {
		src.step(len(keep) > 2, keep)
		for _, v := range src.volumes {
			if len(v.content) > bulkBytes && len(v.content) <= 2<<20 && (i == 0 || src.rng.IntN(3) > 0) {
				src.writeBulk(v)
			}
		}

		src.encoder.SetEffort(codec.Effort{Pressure: []codec.Pressure{0, codec.MaxPressure, codec.BusyLink}[i%3]})
		p := n.ingest(src)
		linked += n.store.PackStore.Linked()
		keep = src.forget(append(keep, p), p)
		n.Reconcile(src.group, kept(keep))
		n.awaitIdle()
		n.compact()

		switch i % 4 {
		case 1:
			n.repackNow()
		case 3:
			n.rebuild(func(string) {})
			n.Reconcile(src.group, kept(keep))
			n.awaitIdle()
		}

		for _, p := range keep {
			n.check(p)
		}
	}

	if r := mustScrub(t, n); len(r.Damages) > 0 || linked == 0 {
		t.Errorf("damages %+v, %d linked packs", r.Damages, linked)
	}
}

// A bulk pack overwrites the slot in which a volume ended before it grew.
func TestBulkOverGrownTail(t *testing.T) {
	src, _ := bulkSource(t, 3)
	v := src.addVolume(300<<10 + 512)
	n := newNode(t, vfs.NewMem(), src, nil)
	v.write(0, src.random(len(v.content)))
	first := n.ingest(src)
	v.grow(bulkBytes)
	v.write(0, src.random(bulkBytes))
	second := n.ingest(src)
	n.linkedPack()
	n.awaitCounts()
	n.rebuild(func(string) {})
	n.check(first)
	n.check(second)
}

// TestBulkCrash loses power before each operation, or every fourth with -short, while bulk packs
// are stored, linked, replaced and recompressed.
//
//weir:extra
func TestBulkCrash(t *testing.T) {
	seed := testenv.Seed(t)
	src, v := bulkSource(t, seed)
	rec := durabletest.New(t, seed)
	if testing.Short() {
		rec.Stride = 4
	}

	var now atomic.Pointer[kepts]
	now.Store(&kepts{})
	rec.See = func() any { return *now.Load() }
	n := newNode(t, rec, src, inHurry)
	rec.Start()

	for range 2 {
		src.writeBulk(v)
		p := n.ingest(src)
		n.linkedPack()
		now.Store(&kepts{p})
		for _, ref := range p.entry.Commit.Packs {
			if err := n.opt.Packs.Delete(ref.ID); err != nil {
				t.Fatal(err)
			}
		}
		n.Reconcile(src.group, kept(kepts{p}))
		n.awaitIdle()
	}

	n.repackNow()
	for i, c := range rec.Stop() {
		after(t, src, c)
		testenv.Progress(t, "crash %d", i)
	}
}

// Damage in a linked pack is found and repaired from a peer. The repair does not write into the
// file, which is also a wire pack.
func TestLinkedPackIsRepaired(t *testing.T) {
	src, v := bulkSource(t, 4)
	good := newNode(t, vfs.NewMem(), src, nil)
	n := newNode(t, vfs.NewMem(), src, func(o *Options) { inHurry(o); o.frameCacheBytes, o.Peer = 1, &peer{good} })
	src.writeBulk(v)
	p := good.ingest(src)
	n.Advance(p.entry)
	n.wait(p, false)
	path := n.linkedPack()
	damage(t, n.fs, path, 200<<10)
	before := readFile(t, n.fs, path)

	if r := mustScrub(t, n); len(r.Damages) > 0 || r.Repaired != index.SlotBytes {
		t.Errorf("%d bytes are repaired, left: %+v", r.Repaired, r.Damages)
	}
	if !bytes.Equal(before, readFile(t, n.fs, path)) {
		t.Error("the repair has changed the linked file")
	}

	n.rebuild(func(string) {})
	n.check(p)
}

func readFile(t *testing.T, fs vfs.FS, path string) []byte {
	b, err := durable.ReadFile(fs, path, pack.MaxBytes)
	if err != nil {
		t.Fatal(err)
	}
	return b
}

func TestLinkedPackIsUploaded(t *testing.T) {
	bucket := newPool(t)
	src, v := bulkSource(t, 5)
	n := bucket.node(src, 0, func(o *Options) { o.frameCacheBytes = 1 })
	src.writeBulk(v)
	p := n.ingest(src)
	n.linkedPack()
	n.seal()
	n.mustLift()
	bucket.indexed(n)

	if got := n.local(); got != 0 {
		t.Errorf("%d blocks are still in packs of the node", got)
	}

	n.check(p)
}

// A valid bulk pack that does not belong to its commit makes no point, and leaves no live block.
func TestBulkPackThatDoesNotFit(t *testing.T) {
	for name, change := range map[string]func(*chain.Commit){
		"no such volume": func(c *chain.Commit) { c.Volumes = nil },
		"beyond the end": func(c *chain.Commit) { c.Volumes[0].Size = 1 << 20 },
		"other content":  func(c *chain.Commit) { c.Volumes[0].State.Lo++ },
	} {
		t.Run(name, func(t *testing.T) {
			src, v := bulkSource(t, 6)
			n := newNode(t, vfs.NewMem(), src, nil)
			n.opt.Packs.LeafKeys.Add(testKey) // the changed commit may lack it
			v.write(0, src.random(bulkBytes))
			c := src.seal().entry.Commit
			c.Packs = slices.DeleteFunc(c.Packs, func(r pack.Ref) bool { return !pack.IsBulk(src.packs.get(r.ID)) })
			change(c)
			n.Advance(Entry{Number: 1, Commit: c})
			n.failing(src, ErrMismatch)
			n.close()
			n.open()

			if _, err := n.Point(c.Point()); !errors.Is(err, ErrNotIngested) || n.Usage().BlocksLive != 0 || n.store.PackStore.Linked() != 0 {
				t.Errorf("%v, %+v", err, n.Usage())
			}
		})
	}
}
