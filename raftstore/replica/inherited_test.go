package replica

import (
	"errors"
	"runtime"
	"sync"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/raftstore/bucket"
	"github.com/weirstor/weir/raftstore/bucket/buckettest"
	"github.com/weirstor/weir/raftstore/index"
	"github.com/weirstor/weir/raftstore/packs/storepack"
	"github.com/weirstor/weir/tests/testenv"
)

// uploaderHeap switches a node with the given amount of content to a bucket, and returns by how
// much the live heap has grown while the first objects are sent. The uploader then holds all frames
// that it has collected.
func uploaderHeap(t *testing.T, bytes uint64) (grown int64) {
	t.Chdir(t.TempDir())
	src := newSource(t, 1)
	src.addVolume(1<<20).write(0, src.random(4096))
	n := newNode(t, vfs.Default, src, nil)
	first := src.seal()
	n.Advance(first.entry)
	n.wait(first, false)
	n.storeSlots(src.group, bytes/index.SlotBytes)
	n.close()
	p := newPool(t)
	n.opt.Bucket, n.opt.noUploader = p.node(src, 0, nil).opt.Bucket, true
	n.open()
	defer n.close()

	live := func() int64 {
		var m runtime.MemStats
		runtime.GC()
		runtime.GC() // empties the pools
		runtime.ReadMemStats(&m)
		return int64(m.HeapAlloc)
	}

	before := live()
	var once sync.Once
	p.mem.Fault(func(call, _ string) error {
		if call != "put" {
			return nil
		}
		once.Do(func() {
			testenv.Until(t, "the uploader has stopped building objects", func() bool {
				previous := grown
				grown = live() - before
				return max(grown-previous, previous-grown) < 64<<10
			})
		})
		return buckettest.ErrInjected
	})

	if err := n.lift(); !errors.Is(err, bucket.ErrUnavailable) {
		t.Fatal(err)
	}
	return grown
}

// storeSlots adds a point with equal blocks in the first slots of a volume, much faster than
// ingestion would.
func (n *node) storeSlots(g ident.GroupID, slots uint64) {
	const slotsPerPack = 512
	newest, err := n.store.Index.Points.Newest(g)
	n.must(err)
	point := *newest
	point.Number++
	w, err := n.store.Index.Begin(g, point.Number)
	n.must(err)

	blocks, volume := make([]storepack.Block, index.SlotBlocks), point.Volumes[0].Number
	for i := range blocks {
		blocks[i] = storepack.Block{Index: uint8(i), Leaf: leaf.Key{}.Of([]byte{1}), Data: []byte{1}}
	}

	for first := uint64(1); first <= slots; first += slotsPerPack {
		b := storepack.Builder{Bulk: true, Hurry: true}
		b.Start(volume, point.Number)
		for i := range uint64(slotsPerPack) {
			b.Add(first+i, blocks)
		}

		refs, batch, err := n.store.PackStore.Append(&b)
		n.must(err)

		for i, ref := range refs {
			var entry index.Slot
			for k := range entry {
				entry[k] = index.Block{Leaf: blocks[k].Leaf, Loc: index.Loc{Ref: ref, Block: uint8(k)}}
			}
			n.must(w.PutSlot(volume, first+uint64(i), new(index.Slot), nil, &entry))
		}

		n.must(w.Flush())
		batch.Release()
		n.seal()
	}

	n.must(w.Commit(&point))
}

//weir:full-only
//weir:no-race
func TestUploaderMemoryIsBounded(t *testing.T) {
	small, large := uploaderHeap(t, 1<<30), uploaderHeap(t, 10<<30)
	t.Logf("the uploader holds %d MB for 1 GiB of content, and %d MB for 10 GiB", small/1e6, large/1e6)
	if large > small*3/2 {
		t.Error("its memory grows with the store")
	}
}

func TestScheduledScrubNoticesMissingObject(t *testing.T) {
	p, src := newPool(t), newSource(t, 1)
	src.addVolume(1<<20).write(0, src.random(128<<10))
	n, point := p.node(src, 0, nil), src.seal()
	n.Advance(point.entry)
	n.wait(point, false)
	n.mustLift()

	gets := p.mem.Count("get")
	if r, err := n.ScrubLocal(t.Context(), ScheduledScrub{}); err != nil || len(r.Damages) > 0 || p.mem.Count("get") > gets {
		t.Fatalf("scrub of a sound bucket: %+v, %v, with %d downloads", r, err, p.mem.Count("get")-gets)
	}

	p.mem.Lose(p.mem.Names("/packs/")[0])
	if r, err := n.ScrubLocal(t.Context(), ScheduledScrub{}); err != nil || len(r.Damages) != 1 || r.Damages[0].Len != 128<<10 {
		t.Errorf("scrub without the object: %+v, %v", r, err)
	}
}
