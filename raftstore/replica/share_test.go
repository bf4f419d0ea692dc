//weir:race-soak-only
package replica

import (
	"bytes"
	"encoding/binary"
	"errors"
	"io"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/raftstore/index"
	"github.com/weirstor/weir/raftstore/keys/keystest"
	"github.com/weirstor/weir/raftstore/packs/storepack"
	"github.com/weirstor/weir/raftstore/replica/internal/cloud"
	"github.com/weirstor/weir/raftstore/replica/internal/store"
	"github.com/weirstor/weir/tests/testenv"
)

const copyBytes = 256 << 10

// addCopy adds a volume that has content at off, and stores the point in a pack of its own.
func (n *node) addCopy(src *source, content []byte, off int64) *sourcePoint {
	src.addVolume(off+int64(len(content))).write(off, content)
	defer n.seal()
	return n.ingest(src)
}

func wantCopies(t *testing.T, bytes int64, copies float64) {
	t.Helper()
	if got := float64(bytes) / copyBytes; got < copies*0.97 || got > copies+0.1 {
		t.Errorf("%d bytes are %.2f copies, want %v", bytes, got, copies)
	}
}

func (n *node) quotaBytes(src *source) (bytes int64) {
	testenv.Until(n.tb, "the group is counted", func() (ok bool) {
		bytes, ok = n.StoredBytes(src.group)
		return ok
	})
	return bytes
}

// sharingRule is a setting, and the number of copies that it leaves if two groups have two each.
type sharingRule struct {
	change func(*Options)
	copies float64
}

func sharingRules(t *testing.T) map[string]sharingRule {
	return map[string]sharingRule{
		"one domain":  {func(*Options) {}, 1},
		"two domains": {func(o *Options) { o.Domain = func(g ident.GroupID) string { return g.String() } }, 2},
		"encrypted":   {func(o *Options) { o.Keys = keystest.Ring(t, o.FS, "node/keys") }, 2},
		"off":         {func(o *Options) { o.Domain = nil }, 4},
	}
}

// Two groups have two copies each. The rules decide how many are stored, but never what a group's
// quota counts.
func TestSharingFollowsTheRules(t *testing.T) {
	for name, c := range sharingRules(t) {
		t.Run(name, func(t *testing.T) {
			a := newSource(t, 1)
			b, content := a.sibling(), a.random(copyBytes)
			n := newNode(t, vfs.NewMem(), a, func(o *Options) { unthrottled(o); c.change(o) })
			for i, src := range []*source{a, b, a, b} {
				n.addCopy(src, content, int64(i)*leaf.BlockSize)
			}

			n.shrink()
			wantCopies(t, n.Usage().PackBytes, c.copies)
			if u := n.Usage(); u.RewrittenBytes != 0 || u.BlocksLive*leaf.BlockSize != 4*copyBytes {
				t.Errorf("%+v", u)
			}
			if files := n.store.PackStore.ReferenceFiles(); (len(files) > 0) != (c.copies < 4) {
				t.Errorf("reference files: %v", files)
			}

			wantCopies(t, n.quotaBytes(b), 2)
			n.rewriteAll()
			wantCopies(t, n.Usage().PackBytes, c.copies)
			n.Reconcile(a.group, nil)
			n.rewriteAll()
			n.loseIndex()
			wantCopies(t, n.quotaBytes(b), 2)
			n.check(b.points[1])
		})
	}
}

// A group that has left a domain no longer offers its blocks to it, although the hints remain.
func TestSharingAfterAGroupChangesItsDomain(t *testing.T) {
	a := newSource(t, 1)
	var left atomic.Bool
	n := newNode(t, vfs.NewMem(), a, func(o *Options) {
		o.Domain = func(g ident.GroupID) string {
			if g == a.group && left.Load() {
				return "other"
			}
			return "all"
		}
	})

	content := a.random(copyBytes)
	n.addCopy(a, content, 0)
	n.shrink()
	left.Store(true)
	n.addCopy(a.sibling(), content, 0)
	n.shrink()
	wantCopies(t, n.Usage().PackBytes, 2)
}

// Linked packs with light compression shrink by themselves after a restart. After another restart,
// no pack is read again.
//
//weir:race
func TestOldStoreShrinksOnce(t *testing.T) {
	src, v := bulkSource(t, 1)
	var reads atomic.Int64
	n := newNode(t, roomy{errorfs.Wrap(vfs.NewMem(), errorfs.InjectorFunc(func(op errorfs.Op) error {
		if op.Kind == errorfs.OpFileReadAt && strings.Contains(op.Path, "/store/") {
			reads.Add(1)
		}
		return nil
	})), 1 << 40}, src, unthrottled)

	content := src.words(bulkBytes)
	for i := range int64(2) {
		v.write(i*leaf.BlockSize, content)
		n.ingest(src)
	}

	n.linkedPack()
	before := n.Usage().PackBytes
	n.close()
	n.opt.ColdAfter = time.Millisecond
	n.open()

	testenv.Until(t, "the store has shrunk", func() bool {
		n.check(src.points[1])
		return n.Usage().PackBytes < before*45/100
	})

	for range 3 {
		n.close()
		n.opt.ColdAfter = 0
		n.open()
		reads.Store(0)
		n.shrink()
	}

	if reads.Load() != 0 {
		t.Errorf("%d reads of packs that were examined before", reads.Load())
	}

	n.loseIndex()
	n.check(src.points[0])
}

// Blocks with the same leaf are shared only if they have the same bytes, both with stored copies
// and with each other.
func TestEqualLeavesAreNotEnough(t *testing.T) {
	src := newSource(t, 1)
	n := newNode(t, vfs.NewMem(), src, nil)
	var b storepack.Builder
	x, y, z := src.random(leaf.BlockSize), src.random(leaf.BlockSize), src.random(leaf.BlockSize)
	for slot, data := range [][]byte{x, x, y, z, z} {
		b.Add(uint64(slot), []storepack.Block{{Leaf: 8, Data: data}})
	}

	refs, batch, err := n.store.PackStore.Append(&b)
	n.must(err)
	defer batch.Release()

	w := n.store.NewWriter()
	defer w.Close()

	w.Copies = store.Copies{8: {Ref: refs[0]}}
	for i, want := range []bool{true, false, false, true} {
		n.must(w.Add([]store.Block{{Block: index.Block{Leaf: 8, Loc: index.Loc{Ref: refs[0], Block: uint8(i + 1)}}}}))
		if w.Placed[i].Shared != want {
			t.Errorf("block %d is shared: %v", i+1, !want)
		}
	}
}

// The only group with blocks in a pack is deleted just after another group's blocks were compared
// with them.
//
//weir:race
func TestOriginalIsDeletedWhileItIsShared(t *testing.T) {
	a := newSource(t, 1)
	var n *node
	var deleted atomic.Bool
	n = newNode(t, errorfs.Wrap(vfs.NewMem(), errorfs.InjectorFunc(func(op errorfs.Op) error {
		if strings.HasSuffix(op.Path, ".refs") && !deleted.Swap(true) {
			n.Reconcile(a.group, nil)
			n.awaitIdle()
		}
		return nil
	})), a, unthrottled)

	content := a.random(copyBytes)
	first, p := n.addCopy(a, content, 0), n.addCopy(a.sibling(), content, 0)
	n.shrink()
	n.gone(first)
	n.check(p)
	n.loseIndex()
	n.check(p)
}

// One slot returns to the same content so often that its references exceed one step of compaction.
// A rebuild needs each of them.
//
//weir:full-only
func TestSlotWithManyReferences(t *testing.T) {
	src := newSource(t, 1)
	v, content := src.addVolume(index.SlotBytes), src.random(2*index.SlotBytes)
	n := newNode(t, vfs.NewMem(), src, unthrottled)
	for i := range 260 {
		v.write(0, content[i%2*index.SlotBytes:][:index.SlotBytes])
		n.ingest(src)
	}

	n.shrink()
	n.rewriteAll()
	n.loseIndex()

	for _, p := range src.points[250:] {
		n.check(p)
	}
}

func (p *pool) objectBytes() (bytes int64) {
	for _, o := range p.all {
		bytes += int64(o.Size)
	}
	return bytes
}

// Four copies are uploaded once. A second replica and a new one use the references, and older
// builds refuse the manifest. While a member cannot read references, none is written.
func TestBucketKeepsOneCopy(t *testing.T) {
	for oldMember, copies := range map[bool]float64{false: 1, true: 4} {
		p, src := newPool(t), newSource(t, 1)
		p.oldMember = oldMember
		if oldMember {
			src.initial = leaf.Scheme{}
		}
		a, b := p.node(src, 0, unthrottled), p.node(src, 1, unthrottled)
		content := bytes.Repeat(src.random(copyBytes), 2)
		for i := range int64(2) {
			b.Advance(a.addCopy(src, content, i*leaf.BlockSize).entry)
			p.uploadAll(a)
		}

		wantCopies(t, p.objectBytes(), copies)
		b.wait(src.points[1], false)
		src.packs.forget()
		late := p.node(src, 2, func(o *Options) { o.Peer = &peer{a} })
		late.Advance(src.points[1].entry)

		for _, n := range []*node{a, b, late} {
			n.wait(src.points[1], false)
			p.indexed(n)
			n.check(src.points[1])
			wantCopies(t, n.quotaBytes(src), 4)
			if n.local() != 0 || n.store.Index.HasReferences() == oldMember {
				t.Errorf("%d local blocks; references: %v", n.local(), n.store.Index.HasReferences())
			}
		}

		if copied := late.Usage().WrittenBytes; copied != 0 {
			t.Errorf("the new replica has copied %d bytes", copied)
		}

		a.tell(cloud.NewManifestWriter(a.bucket, a.groups, a.deleter))
		in := p.pasts(a, src)[0].In
		size, err := binary.ReadUvarint(in)
		record := make([]byte, size)
		a.must(errors.Join(err, second(io.ReadFull(in, record))))

		if _, err := index.DecodePoint(record); (err == nil) != oldMember { // older builds pass the record on unchanged
			t.Errorf("old member: %v; decoding the manifest's first record: %v", oldMember, err)
		}
	}
}

// A store whose groups may share blocks gets a bucket. The rules decide how many copies are
// uploaded. Each group is recovered from its own manifest.
func TestBucketSharingFollowsTheRules(t *testing.T) {
	for name, c := range sharingRules(t) {
		t.Run(name, func(t *testing.T) {
			p, a := newPool(t), newSource(t, 1)
			var bucket Bucket
			n := p.node(a, 0, func(o *Options) { unthrottled(o); c.change(o); bucket, o.Bucket = o.Bucket, nil })
			b, content := a.sibling(), a.random(copyBytes)
			n.addCopy(a, slices.Concat(content, content), 0)
			q := n.addCopy(b, slices.Concat(content, content), leaf.BlockSize)
			n.shrink()
			n.close()
			n.opt.Bucket = bucket
			n.open()
			p.uploadAll(n)
			wantCopies(t, p.objectBytes(), c.copies)
			wantCopies(t, n.quotaBytes(b), 2)
			n.tell(cloud.NewManifestWriter(n.bucket, n.groups, n.deleter))
			p.remake(n, b, true)
			n.check(q)
		})
	}
}

// An object is kept for the manifest of another group after that group has stopped referring to it,
// even on a node that does not follow the object's own group.
func TestManifestKeepsForeignObject(t *testing.T) {
	p, a := newPool(t), newSource(t, 1)
	n := p.node(a, 0, unthrottled)
	b, content := a.sibling(), a.random(copyBytes)
	n.addCopy(a, content, 0)
	p.uploadAll(n)
	q := n.addCopy(b, content, 0)
	p.uploadAll(n)
	p.deleteGroup(n, a.group)
	manifests := cloud.NewManifestWriter(n.bucket, n.groups, n.deleter)
	n.tell(manifests)
	const shared = 1 | storepack.Shared
	n.must(cloud.NewUploader(n.bucket, n.groups, n.deleter).RewriteSparse(t.Context()))

	if p.collect(n); n.store.Index.Packs.Usage(shared).Live != 0 || !p.all[shared].Condemned {
		t.Fatalf("after the rewrite: %+v, %+v", n.store.Index.Packs.Usage(shared), p.all[shared])
	}

	n.tell(manifests)
	p.collect(n)
	wantCopies(t, p.objectBytes(), 1)
	p.remake(n, b, true)
	n.check(q)
}

// A group is deleted while its manifest waits for an upload. The node still removes the pinned
// point, and releases the objects.
func TestGroupIsDeletedBeforeItsManifest(t *testing.T) {
	p, src := newPool(t), newSource(t, 1)
	n := p.node(src, 0, unthrottled)
	n.addCopy(src, src.random(copyBytes), 0)
	p.uploadAll(n)
	manifests := cloud.NewManifestWriter(n.bucket, n.groups, n.deleter)
	n.tell(manifests)
	n.addCopy(src, src.random(copyBytes), 0)
	n.must(manifests.WriteNow(t.Context()))
	p.deleteGroup(n, src.group)

	testenv.Until(t, "the objects are deleted", func() bool {
		n.must(manifests.WriteNow(t.Context()))
		p.collect(n)
		return len(p.all) == 0
	})
}

// A pack with a full reference file gets no further references. The next copy is stored, and later
// ones refer to that.
func TestSharingStopsAtAFullPack(t *testing.T) {
	src := newSource(t, 1)
	n, content := newNode(t, vfs.NewMem(), src, unthrottled), src.random(copyBytes)
	for range 3 {
		n.addCopy(src, content, 0)
		n.shrink()
		n.must(n.store.Index.Packs.UpdateState(1, func(s *index.PackState) { s.ReferencesEnd = 4 << 20 }))
	}
	wantCopies(t, n.Usage().PackBytes, 2)
}

// The objects of a deleted group are emptied in many small steps, which together read the other
// group's entries about once.
//
//weir:extra
func TestEmptyingObjectsReadsEntriesOnce(t *testing.T) {
	for _, slots := range []int64{8, 48} {
		p, a := newPool(t), newSource(t, 1)
		n := p.node(a, 0, unthrottled)
		b, content := a.sibling(), a.random(int(slots*index.SlotBytes))
		n.addCopy(a, content, 0)
		p.uploadAll(n)
		n.addCopy(b, content[:len(content)/2], 0)
		q := n.addCopy(b, content[len(content)/2:], 0)
		p.uploadAll(n)
		p.deleteGroup(n, a.group)
		n.tell(cloud.NewManifestWriter(n.bucket, n.groups, n.deleter))
		u := cloud.NewUploader(n.bucket, n.groups, n.deleter)
		u.SearchLimit = 4

		testenv.Until(t, "the object is empty", func() bool {
			n.must(u.RewriteSparse(t.Context()))
			return n.store.Index.Packs.Usage(1|storepack.Shared).Live == 0
		})

		if read := n.store.Searched.Load(); read <= slots || read > slots*3/2 {
			t.Errorf("the searches have read %d entries for %d slots", read, slots)
		}

		n.check(q)
	}
}
