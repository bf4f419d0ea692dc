package replica

import (
	"context"
	"errors"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/raftstore/replica/internal/ingest"
	"github.com/weirstor/weir/target"
	"github.com/weirstor/weir/tests/testenv"
)

var errSilent = errors.New("no answer")

// listingPeer is a countedPeer that lists at most limit changes per response.
type listingPeer struct {
	countedPeer
	limit int
}

func (p *listingPeer) Changes(ctx context.Context, q, since ident.Point, v ident.VolumeID, off, n int64) (Explanation, error) {
	r, err := p.point(q)
	if err != nil {
		return Explanation{}, err
	}
	return r.ExplainSince(ctx, v, since, off, n, p.limit)
}

// hookedPeer is a peer that calls before whenever content is read.
type hookedPeer struct {
	peer
	before func()
}

func (p *hookedPeer) ReadPoint(ctx context.Context, q ident.Point, v ident.VolumeID, off int64, n int) ([]byte, error) {
	p.before()
	return p.peer.ReadPoint(ctx, q, v, off, n)
}

// pickyPeer is a peer that returns a point's extents only if refuses returns nil.
type pickyPeer struct {
	*peer
	refuses func(ident.Point) error
}

func (p *pickyPeer) Extents(ctx context.Context, q ident.Point, v ident.VolumeID, off, n int64) ([]target.Extent, error) {
	if err := p.refuses(q); err != nil {
		return nil, err
	}
	return p.peer.Extents(ctx, q, v, off, n)
}

// having returns a node that has ingested all points so far and retains the given ones. All wire
// packs are gone afterwards.
func having(t *testing.T, src *source, kept ...*sourcePoint) *node {
	t.Helper()
	n := newNode(t, vfs.NewMem(), src, nil)
	n.keep(src, src.points...)
	n.keep(src, kept...)
	src.packs.forget()
	return n
}

// keep tells a node which points are retained, and waits until it has finished the resulting work.
func (n *node) keep(src *source, kept ...*sourcePoint) {
	n.tb.Helper()
	n.Reconcile(src.group, entriesOf(kept))
	n.wait(kept[len(kept)-1], false)
	n.awaitIdle()
}

// backfill tells a node which points are retained, and waits until it has copied the missing ones.
func (n *node) backfill(src *source, kept ...*sourcePoint) {
	n.tb.Helper()
	n.Reconcile(src.group, entriesWithHistory(kept))
	for _, p := range kept {
		testenv.Eventually(n.tb, "the point is copied", func() error { return second(n.Point(p.point)) })
	}
	n.checkEach(kept)
}

func entriesOf(points []*sourcePoint) (out []Entry) {
	for _, p := range points {
		out = append(out, p.entry)
	}
	return out
}

// A node skips points that were deleted before it could ingest them.
func TestDeletedPointsArePassed(t *testing.T) {
	src := newSource(t, 1)
	src.addVolume(1 << 20)

	all := src.seals(7)
	kept := []*sourcePoint{all[2], all[5], all[6]}
	from := &pickyPeer{&peer{having(t, src, kept...)}, func(q ident.Point) error {
		if !slices.ContainsFunc(kept, func(p *sourcePoint) bool { return p.point == q }) {
			return errSilent // as if a peer that may have it were unreachable
		}
		return nil
	}}

	b := newNode(t, vfs.NewMem(), src, func(o *Options) { o.Peer = from })
	for _, p := range all {
		b.Advance(p.entry)
	}

	b.keep(src, kept...)
	for _, p := range kept {
		b.check(p)
	}

	if l := b.MissingPoints(src.group); l.Behind != 0 || len(l.Gaps)+len(l.Needs) != 0 {
		t.Errorf("it has all, and lacks %+v", l)
	}
}

// Retained points that no peer stores do not block a node. It reports them as gaps for as long as
// they are retained.
func TestLostPointsAreAGap(t *testing.T) {
	src := newSource(t, 2)
	src.addVolume(1 << 20)

	all := src.seals(7)
	a := having(t, src, all[2], all[4], all[6])
	b := newNode(t, vfs.NewMem(), src, func(o *Options) { o.Peer = &peer{a} })
	hasGaps := func(when string, want ...Gap) {
		t.Helper()
		if got := b.MissingPoints(src.group).Gaps; !slices.Equal(got, want) {
			t.Errorf("%s: gaps %v, want %v", when, got, want)
		}
	}

	b.Reconcile(src.group, entriesOf(all))
	b.wait(all[6], false)
	b.awaitIdle()
	b.check(all[2])
	b.check(all[4])
	hasGaps("ingested", Gap{First: 1, Last: 2}, Gap{First: 4, Last: 4}, Gap{First: 6, Last: 6})
	b.close()
	b.open()
	b.keep(src, all[1], all[2], all[3], all[5], all[6])
	hasGaps("started again", Gap{First: 2, Last: 2}, Gap{First: 4, Last: 4}, Gap{First: 6, Last: 6})
	b.keep(src, all[2], all[6])
	hasGaps("deleted")
}

// A node waits for a point whose only peer is unreachable, and reports the error.
func TestSilentPeerMakesNoGap(t *testing.T) {
	src := newSource(t, 3)
	src.addVolume(1 << 20)

	all := src.seals(3)
	from := &peer{having(t, src, all...)}
	var answers atomic.Bool
	b := newNode(t, vfs.NewMem(), src, func(o *Options) {
		o.Peer = &pickyPeer{from, func(q ident.Point) error {
			if q == all[0].point && !answers.Load() {
				return errSilent
			}
			return nil
		}}
	})

	b.Reconcile(src.group, entriesOf(all))
	failure := b.failing(src, errSilent)
	g, err := b.groups.Get(src.group)
	if err != nil {
		t.Fatal(err)
	}

	for range 20 { // enough failures to reach the longest backoff, as after a minute
		g.MarkFailed(all[0].entry, failure)
	}

	if l := b.MissingPoints(src.group); l.Behind != 3 || !errors.Is(l.Err, errSilent) {
		t.Errorf("a node that keeps failing tells %+v", l)
	}

	answers.Store(true)
	b.Retry(src.group)
	b.wait(all[2], false)
	b.check(all[0])
}

// A point does not count as lost if a lagging peer ingests it between two requests.
func TestPeerThatLagsMakesNoGap(t *testing.T) {
	src := newSource(t, 4)
	src.addVolume(1 << 20)

	all := src.seals(3)
	from := &peer{having(t, src, all...)}
	var asked atomic.Bool
	b := newNode(t, vfs.NewMem(), src, func(o *Options) {
		o.Peer = &pickyPeer{from, func(ident.Point) error {
			if !asked.Swap(true) {
				return ErrNoReplica
			}
			return nil
		}}
	})

	b.keep(src, all...)
	b.check(all[0])
}

// Without a peer, a node cannot skip a deleted point, because the next point is decoded from it.
func TestLonePointWaitsForItsPacks(t *testing.T) {
	src := newSource(t, 5)
	src.addVolume(1 << 20)
	all := src.seals(2)
	saved := src.packs.all()
	src.packs.forget()
	n := newNode(t, vfs.NewMem(), src, func(o *Options) { o.Peer = &peer{} })
	n.Advance(all[0].entry)
	n.Reconcile(src.group, entriesOf(all[1:]))
	n.Retry(src.group)
	_ = n.failing(src, ErrNoReplica)

	for id, b := range saved {
		src.packs.put(id, b)
	}

	n.Retry(src.group)
	n.wait(all[1], false)
	n.check(all[1])
}

// While a node copies a point, it reports that it needs that point and its own newest one, and how
// far it is behind.
func TestCopyTellsWhatItNeeds(t *testing.T) {
	src := newSource(t, 6)
	src.addVolume(1 << 20)
	all := src.seals(5)
	kept := []*sourcePoint{all[1], all[3], all[4]}
	from := &hookedPeer{peer: peer{having(t, src, kept...)}}
	b := newNode(t, vfs.NewMem(), src, func(o *Options) { o.Peer = from })
	seen := make(chan MissingPoints, 1<<10)
	from.before = func() { seen <- b.MissingPoints(src.group) }
	b.keep(src, kept...)
	close(seen)

	var got [][]uint64
	for l := range seen {
		got = append(got, append([]uint64{uint64(l.Behind)}, l.Needs...))
	}

	got = slices.CompactFunc(got, slices.Equal)
	if want := [][]uint64{{3, 2}, {2, 4, 2}, {1, 5, 4}}; !slices.EqualFunc(got, want, slices.Equal) {
		t.Errorf("behind by, and needs: %v, want %v", got, want)
	}
}

// TestCopyOfAnyHistory copies some points of random histories, from peers that list few changes at
// a time or no longer have the node's newest point.
//
//weir:extra
func TestCopyOfAnyHistory(t *testing.T) {
	for seed := range uint64(24) {
		testenv.Progress(t, "history %d", seed)
		src := newConvertingSource(t, 100+seed)
		src.addVolume(2<<20 + 512)

		var kept []*sourcePoint
		for i := range 12 {
			src.step(len(kept) > 0, kept)
			if p := src.seal(); i == 11 || src.rng.IntN(2) == 0 {
				kept = append(kept, p)
			}
		}

		a := having(t, src, kept...)
		from := &listingPeer{countedPeer{peer: peer{a}}, []int{1, 5, 1 << 16}[seed%3]}
		b := newNode(t, vfs.NewMem(), src, func(o *Options) { o.Peer, o.builderBytes = from, int64(seed%2)*100<<10 })
		half := (len(kept) + 1) / 2
		b.keep(src, kept[:half]...)

		if half < len(kept) && seed%4 == 0 {
			a.keep(src, kept[half:]...)
		}

		b.keep(src, kept...)
		for _, p := range kept {
			b.check(p)
		}

		b.rebuild(func(dir string) { _ = b.fs.RemoveAll(dir) })
		for _, p := range kept {
			b.check(p)
		}

		a.close()
		b.close()
	}
}

// Copying a later point compares only the ranges that changed.
//
//weir:extra
func TestCopyCostsWhatChanged(t *testing.T) {
	src := newSource(t, 7)
	v := src.addVolume(32 << 20)
	v.write(0, src.random(32<<20))
	first := src.seal()

	for i := range int64(3) {
		v.write(i*10<<20, src.random(leaf.BlockSize))
	}

	second := src.seal()
	from := &listingPeer{countedPeer{peer: peer{having(t, src, first, second)}}, 1 << 16}
	b := newNode(t, vfs.NewMem(), src, func(o *Options) { o.Peer = from })
	b.keep(src, first)
	leaves, content := from.leaves.Load(), from.content.Load()
	b.keep(src, first, second)
	b.check(second)

	if leaves, content = from.leaves.Load()-leaves, from.content.Load()-content; leaves != 3*8 || content != 3*leaf.BlockSize {
		t.Errorf("%d bytes of leaves and %d of content for three blocks", leaves, content)
	}
}

// TestScatteredBlocksAreReadSideBySide uses a peer that responds only once ingest.CopyCalls reads
// are in flight.
//
//weir:race
func TestScatteredBlocksAreReadSideBySide(t *testing.T) {
	src := newSource(t, 8)
	v := src.addVolume(1 << 20)
	for i := range int64(ingest.CopyCalls) {
		v.write(2*i*leaf.BlockSize, src.random(leaf.BlockSize))
	}

	p := src.seal()
	var reads atomic.Int64
	all := make(chan struct{})
	from := &hookedPeer{peer{having(t, src, p)}, func() {
		if reads.Add(1) == ingest.CopyCalls {
			close(all)
		}
		select {
		case <-all:
		case <-time.After(time.Minute):
			t.Errorf("%d reads are under way", reads.Load())
		}
	}}

	b := newNode(t, vfs.NewMem(), src, func(o *Options) { o.Peer = from })
	b.keep(src, p)
	b.check(p)
}
