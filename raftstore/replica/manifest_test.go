package replica

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/weirstor/weir/raftstore/index"
	"github.com/weirstor/weir/raftstore/keys/keystest"
	"github.com/weirstor/weir/raftstore/manifest"
	"github.com/weirstor/weir/raftstore/packs/storepack"
	"github.com/weirstor/weir/raftstore/replica/internal/cloud"
	"github.com/weirstor/weir/raftstore/replica/internal/store"
	"github.com/weirstor/weir/tests/testenv"
)

// tell makes a node upload the manifests of its groups now.
func (n *node) tell(t *cloud.ManifestWriter) {
	n.tb.Helper()
	if err := t.WriteNow(context.Background()); err != nil {
		n.tb.Fatal(err)
	}
}

// pasts returns the manifest of a source's group from the bucket.
func (p *pool) pasts(n *node, src *source) []index.Manifest {
	p.tb.Helper()
	m := n.opt.Bucket.(*member)
	r, err := manifest.Open(context.Background(), m, src.group, n.opt.Keys)
	if err != nil {
		p.tb.Fatal(err)
	}
	p.tb.Cleanup(r.Close)

	if want := "about " + src.group.String(); !bytes.HasPrefix(r.About, []byte(want)) {
		p.tb.Errorf("the group is described as %q, want %q", r.About, want)
	}

	return []index.Manifest{{
		Group: src.group,
		In:    r,
		Catalogues: func(f func(uint32, *storepack.Catalogue) error) error {
			for no, o := range p.all {
				b, err := m.Fetch(context.Background(), o.ID, o.Catalogue, o.Size-o.Catalogue)
				if err != nil {
					continue // deleted
				}
				c, err := storepack.ParseCatalogue(b, o.Catalogue, n.opt.Keys)
				if err == nil {
					err = f(no, c)
				}
				if err != nil {
					return err
				}
			}

			return nil
		},
	}}
}

// remake rebuilds the node's index from the bucket, and from its local packs unless packsToo
// deletes them.
func (p *pool) remake(n *node, src *source, packsToo bool) index.Rebuilt {
	p.tb.Helper()
	return p.remakeAll(n, []*source{src}, packsToo)
}

func (p *pool) remakeAll(n *node, sources []*source, packsToo bool) index.Rebuilt {
	p.tb.Helper()
	var pasts []index.Manifest
	for _, src := range sources {
		pasts = append(pasts, p.pasts(n, src)...)
	}

	n.close()
	lost := []string{"index"}
	if packsToo {
		lost = append(lost, "store")
	}

	for _, name := range lost {
		if err := n.fs.RemoveAll(n.fs.PathJoin(n.opt.Dir, name)); err != nil {
			p.tb.Fatal(err)
		}
	}

	out, err := RebuildIndex(context.Background(), n.opt, pasts, false, func(int64, int64) {})
	if err != nil {
		p.tb.Fatal(err)
	}

	n.open()
	p.join(n)
	if err := n.fs.RemoveAll(n.fs.PathJoin(n.opt.Dir, OldStoreDir)); err != nil {
		p.tb.Fatal(err)
	}
	return out
}

// TestPastOfNode makes a node with a bucket lose its index, or all its data, between random epochs,
// with branches, volumes that reappear, forgotten points, and objects that are rewritten and
// deleted. Points in the manifest read as before, the latest one in every case. With the node's
// packs, nothing is missing. The node then continues.
func TestPastOfNode(t *testing.T) {
	for seed := range uint64(*rebuildSeeds) {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			p := newPool(t)
			src := newConvertingSource(t, 900+seed)
			src.addVolume(600<<10 + 512)

			n := p.node(src, 0, func(o *Options) {
				o.builderBytes, o.compactions = []int64{1, 40 << 10, 8 << 20}[seed%3], 3
				o.LingerBytes = 1 << 40
				if seed%2 == 1 {
					o.Keys = keystest.Ring(t, o.FS, "node/keys")
				}
			})

			var keep []*sourcePoint
			manifestWriter := cloud.NewManifestWriter(n.bucket, n.groups, n.deleter)
			for i := range 16 {
				src.step(len(keep) > 3, keep)
				q := src.seal()
				n.Advance(q.entry)
				n.wait(q, false)
				n.seal()
				keep = src.forget(append(keep, q), q)
				n.Reconcile(src.group, kept(keep))
				n.awaitIdle()

				if i%4 == 1 {
					testenv.Until(t, "all blocks are in the bucket", func() bool { // packs may be compacted into others meanwhile
						n.mustLift()
						p.indexed(n)
						return n.local() == 0
					})
					n.tell(manifestWriter)
					if got := n.ManifestPoint(src.group); got != q.entry.Number {
						t.Fatalf("told up to %d of %d: %d blocks are local", got, q.entry.Number, n.local())
					}
				}

				p.collect(n)
				if i%8 != 4 && i%8 != 6 {
					continue
				}

				told := n.ManifestPoint(src.group)
				all := i%8 == 6
				out := p.remake(n, src, all)
				manifestWriter = cloud.NewManifestWriter(n.bucket, n.groups, n.deleter)
				t.Logf("all lost: %v; told up to %d of %d; %d points, %d kept; left out: %v", all, told, q.entry.Number, out.Points, len(keep), out.Left)

				var left []*sourcePoint
				for _, k := range keep {
					if !all || k.entry.Number <= told {
						n.check(k)
						left = append(left, k)
					}
				}

				if all {
					n.check(src.points[told-1])
					if len(left) == 0 || left[len(left)-1].entry.Number != told {
						left = append(left, src.points[told-1])
					}
					src.back(left[len(left)-1])
					keep = left
				}

				n.Reconcile(src.group, kept(keep))
				n.awaitIdle()
				for _, k := range keep {
					n.check(k)
				}

				p.indexed(n)
				n.awaitCounts()
			}
		})
	}
}

// pair returns two nodes that have the first point of src, whose content is in the bucket.
func (p *pool) pair(src *source) (first, second *node) {
	src.addVolume(200<<10).write(0, src.random(100<<10))
	first, second = p.node(src, 0, nil), p.node(src, 1, nil)
	q := src.seal()
	for _, n := range []*node{first, second} {
		n.Advance(q.entry)
		n.wait(q, false)
		n.seal()
	}

	first.mustLift()
	p.indexed(first)
	p.indexed(second)
	return first, second
}

// When another node takes over a group's manifest, the objects in the first node's manifest are
// kept until the new manifest exists.
func TestPastIsHandedOver(t *testing.T) {
	p := newPool(t)
	src := newSource(t, 72)
	first, second := p.pair(src)
	before, after := cloud.NewManifestWriter(first.bucket, first.groups, first.deleter), cloud.NewManifestWriter(second.bucket, second.groups, second.deleter)
	first.tell(before)
	first.opt.Bucket.(*member).turn, second.opt.Bucket.(*member).turn = 1, 0

	for range 2 {
		first.tell(before)
		if !first.bucket.HasManifest(src.group) {
			t.Fatal("what the only past names may be deleted")
		}
	}

	second.tell(after)
	first.tell(before)
	if first.bucket.HasManifest(src.group) || !second.bucket.HasManifest(src.group) {
		t.Error("both keep what the past names, or the wrong one")
	}
}

// Another node takes over a group's manifest while the first is down, and nothing changes
// afterwards. The first node must notice the foreign manifest and stop keeping objects for its own.
func TestPastWasHandedOver(t *testing.T) {
	p := newPool(t)
	src := newSource(t, 73)
	first, second := p.pair(src)
	first.tell(cloud.NewManifestWriter(first.bucket, first.groups, first.deleter))
	first.opt.Bucket.(*member).turn, second.opt.Bucket.(*member).turn = 1, 0
	second.tell(cloud.NewManifestWriter(second.bucket, second.groups, second.deleter))

	again := cloud.NewManifestWriter(first.bucket, first.groups, first.deleter)
	for range 3 {
		first.tell(again)
	}

	if first.bucket.HasManifest(src.group) || !second.bucket.HasManifest(src.group) {
		t.Error("both keep what the past names, or the wrong one")
	}
}

// collect deletes the objects that nothing needs, as the cluster does.
func (p *pool) collect(n *node) {
	p.tb.Helper()
	u, err := n.ObjectUse(p.exists, 100)
	if err != nil {
		p.tb.Fatal(err)
	}

	for _, no := range u.Dead {
		p.mark(no, true)
	}

	if u, err = n.ObjectUse(p.exists, 100); err != nil {
		p.tb.Fatal(err)
	}

	for _, no := range u.Confirmed {
		p.mu.Lock()
		name := p.all[no].ID.String()
		delete(p.all, no)
		p.tellLocked(nil, []uint32{no})
		p.mu.Unlock()
		for _, object := range p.mem.Names(name) {
			p.mem.Lose(object)
		}
	}
}

// A node with very little data does not start with an empty index after losing its own, even if a
// rebuild was interrupted while neither the old nor the new index was in place.
func TestLostIndexIsNoticed(t *testing.T) {
	src := newSource(t, 71)
	src.addVolume(100<<10).write(0, src.random(50<<10))
	n := newNode(t, vfs.NewMem(), src, nil)
	p := src.seal()
	n.Advance(p.entry)
	n.wait(p, false)
	n.close()

	at := func(name string) string { return n.fs.PathJoin(n.opt.Dir, name) }
	if err := n.fs.RemoveAll(at("index")); err != nil {
		t.Fatal(err)
	}

	if s, err := Open(n.opt); !errors.Is(err, index.ErrDamaged) {
		if err == nil {
			err = s.Close()
		}
		t.Fatalf("opened without the index: %v", err)
	}

	if _, err := RebuildIndex(context.Background(), n.opt, nil, false, func(int64, int64) {}); err != nil {
		t.Fatal(err)
	}
	if err := errors.Join(n.fs.Rename(at("index"), at(store.RebuiltIndexDir)), n.fs.RemoveAll(at(OldIndexDir))); err != nil {
		t.Fatal(err)
	}

	n.open()
	n.check(p)
}
