package replica

import (
	"context"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/weirstor/weir/intercept/durable/durabletest"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/raftstore/bucket/buckettest"
	"github.com/weirstor/weir/raftstore/replica/internal/store"
	"github.com/weirstor/weir/tests/testenv"
)

// countedPeer counts the bytes read from a peer.
type countedPeer struct {
	peer
	content, leaves atomic.Int64
}

func (p *countedPeer) ReadPoint(ctx context.Context, q ident.Point, v ident.VolumeID, off int64, n int) ([]byte, error) {
	p.content.Add(int64(n))
	return p.peer.ReadPoint(ctx, q, v, off, n)
}

func (p *countedPeer) Leaves(ctx context.Context, q ident.Point, v ident.VolumeID, s leaf.Scheme, first uint64, n int) ([]leaf.Leaf, error) {
	p.leaves.Add(int64(n) * 8)
	return p.peer.Leaves(ctx, q, v, s, first, n)
}

// joinable returns a node whose points, except the last, are in the bucket. Their wire packs are
// gone.
func joinable(t *testing.T, p *pool, seed uint64) (*source, *node) {
	t.Helper()
	src := newSource(t, seed)
	v := src.addVolume(1500<<10 + 512)
	src.addVolume(300 << 10)
	a := p.node(src, 0, nil)
	v.write(0, src.random(1<<20))

	for i := range 7 {
		src.mutate(6)
		if i == 4 {
			v.zero(512<<10, 256<<10)
			v.grow(1800<<10 + 1024)
		}

		q := src.seal()
		a.Advance(q.entry)
		a.wait(q, false)

		if i == 5 {
			a.mustLift()
			p.indexed(a)
		}
	}

	src.packs.forget()
	return src, a
}

// join makes a node ingest all points of a source, and checks each.
func (n *node) join(p *pool, src *source) {
	n.tb.Helper()
	p.join(n)
	n.takeIn(src)
	for _, q := range src.points {
		n.check(q)
	}
}

// takeIn makes a node ingest all points of a source.
func (n *node) takeIn(src *source) {
	n.tb.Helper()
	n.offer(src)
	n.wait(src.points[len(src.points)-1], false)
}

// offer announces all points of a source to a node.
func (n *node) offer(src *source) {
	n.tb.Helper()
	n.Reconcile(src.group, entriesOf(src.points))
}

// TestJoinFromBucket adds a group to an empty node. For content in the bucket it reads only the
// catalogues, and it fetches the rest from a peer. It then ingests, uploads and scrubs like the
// others, and its locator is removed.
func TestJoinFromBucket(t *testing.T) {
	for _, builderBytes := range []int64{0, 100 << 10} {
		p := newPool(t)
		src, a := joinable(t, p, 71)
		from := &countedPeer{peer: peer{a}}
		b := p.node(src, 1, func(o *Options) { o.Peer, o.builderBytes = from, builderBytes })
		p.join(b)
		b.takeIn(src)
		held := b.store.Index.Packs.Sum().Live * leaf.BlockSize
		local := b.local() * leaf.BlockSize
		read := b.opt.Bucket.(*member).Stats().Read
		whole := &countedPeer{peer: peer{a}}
		c := p.node(src, 1, func(o *Options) { o.Peer, o.builderBytes = whole, builderBytes })
		p.nodes = p.nodes[:2]
		c.close()
		c.open() // reopen without the object list
		c.takeIn(src)
		t.Logf("points that hold %d bytes of blocks: %d bytes of content and %d of leaves from the peer, at most %d of catalogues; without the bucket %d and %d",
			held, from.content.Load(), from.leaves.Load(), read, whole.content.Load(), whole.leaves.Load())

		if got := from.content.Load(); got == 0 || got > held/4 || local > 2*got {
			t.Errorf("%d bytes were read from the peer, %d are on the node, of %d", got, local, held)
		}

		for _, q := range src.points {
			b.check(q)
		}

		p.indexed(b)
		b.awaitCounts()
		q := src.seals(1)[0]
		for _, n := range []*node{a, b} {
			n.Advance(q.entry)
			n.wait(q, false)
		}

		a.mustLift()

		for _, n := range []*node{a, b} {
			p.indexed(n)
			for _, q := range src.points {
				n.check(q)
			}
			if n.local() != 0 {
				t.Errorf("%d blocks are on the node", n.local())
			}
			if r := mustScrub(t, n); len(r.Damages) != 0 {
				t.Errorf("scrub: %+v", r)
			}
		}

		testenv.Until(t, "the book is removed", func() bool {
			names, err := b.fs.List(b.opt.Dir)
			if err != nil {
				t.Fatal(err)
			}
			return !strings.Contains(strings.Join(names, " "), store.LocatorPrefix)
		})
	}
}

// TestJoinBesideCondemned joins a node while objects are condemned, which it must not use, and
// while one is damaged.
func TestJoinBesideCondemned(t *testing.T) {
	p := newPool(t)
	src, a := joinable(t, p, 72)
	for no := range p.all {
		p.mark(no, true)
	}

	b := p.node(src, 1, func(o *Options) { o.Peer = &peer{a} })
	b.join(p, src)

	for no, u := range b.store.Index.Packs.All() {
		if _, there := p.all[no]; there && u.Live > 0 {
			t.Errorf("entries began to refer to object %d, which is condemned", no)
		}
	}

	for no := range p.all {
		p.mark(no, false)
	}

	name := p.mem.Names("/packs/")[0]
	p.mem.Flip(name, p.mem.Size(name)-20)
	c := p.node(src, 1, func(o *Options) { o.Peer = &peer{a} })
	c.join(p, src)
}

// TestJoinCrash crashes the process and the machine while a node joins. After reopening, it gets
// all points.
func TestJoinCrash(t *testing.T) {
	seed := testenv.Seed(t)
	t.Logf("seed %d", seed)
	p := newPool(t)
	src, a := joinable(t, p, seed)
	rec := durabletest.New(t, seed)
	rec.Stride = 12
	b := p.node(src, 1, func(o *Options) { o.Peer, o.FS, o.builderBytes = &peer{a}, rec, 100<<10 })
	b.fs = rec
	b.close()
	b.open()
	rec.Start()
	b.join(p, src)
	crashes := rec.Stop()
	b.close()
	p.nodes = p.nodes[:1]

	for len(crashes) > 12 { // other seeds cover the rest
		i := testenv.Rand(t).IntN(len(crashes))
		crashes = append(crashes[:i], crashes[i+1:]...)
	}

	for _, c := range crashes {
		t.Logf("crash at %d", c.Op)
		n := p.node(src, 1, func(o *Options) { o.Peer = &peer{a} })
		n.close()
		n.fs, n.opt.FS = c.FS, c.FS
		n.open()
		n.join(p, src)
		p.indexed(n)
		n.close()
		p.nodes = p.nodes[:1]
	}
}

// TestJoinAway fails bucket calls while a node joins. The node resumes when the bucket is back.
func TestJoinAway(t *testing.T) {
	p := newPool(t)
	src, a := joinable(t, p, 73)
	var calls atomic.Int64
	b := p.node(src, 1, func(o *Options) { o.Peer = &peer{a} })

	p.mem.Fault(func(string, string) error {
		if calls.Add(1)%3 != 0 {
			return buckettest.ErrInjected
		}
		return nil
	})

	p.join(b)
	b.offer(src)
	testenv.Until(t, "the bucket is asked", func() bool { return calls.Load() > 4 })
	p.mem.Away(false)
	b.wait(src.points[len(src.points)-1], false)

	for _, q := range src.points {
		b.check(q)
	}
}
