package replica

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/raftstore/bucket"
	"github.com/weirstor/weir/raftstore/bucket/buckettest"
	"github.com/weirstor/weir/raftstore/keys/keystest"
	"github.com/weirstor/weir/raftstore/packs/storepack"
	"github.com/weirstor/weir/raftstore/replica/internal/cloud"
	"github.com/weirstor/weir/raftstore/replica/internal/ingest"
	"github.com/weirstor/weir/tests/testenv"
)

// pool is an in-memory bucket and the object list that its nodes have agreed on.
type pool struct {
	tb  testing.TB
	mem *buckettest.Memory

	mu    sync.Mutex
	last  uint32
	all   map[uint32]BucketObject
	nodes []*node
	deny  error // returned by Add

	deleted sync.Map // has a key for each deleted group

	oldMember bool // a member cannot read references
}

func newPool(tb testing.TB) *pool {
	return &pool{tb: tb, mem: buckettest.New(), all: map[uint32]BucketObject{}}
}

// member is the pool as one node sees it.
type member struct {
	*pool
	*bucket.Bucket
	turn int
	self ident.UUID
}

func (m *member) Self() ident.UUID { return m.self }

func (m *member) Add(_ context.Context, g ident.GroupID, o storepack.Object) (uint32, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.deny != nil {
		return 0, m.deny
	}
	m.last++
	o.Pack = m.last | storepack.Shared
	m.all[o.Pack] = BucketObject{Object: o, Group: g}
	m.tellLocked([]BucketObject{m.all[o.Pack]}, nil)
	return o.Pack, nil
}

func (m *member) AllowsReferences() bool { return !m.oldMember }

func (m *member) Rank(g ident.GroupID) int {
	if !m.exists(g) {
		return -1
	}
	return m.turn
}

func (p *pool) exists(g ident.GroupID) bool {
	_, deleted := p.deleted.Load(g)
	return !deleted
}

// deleteGroup condemns the objects of a group, as the cluster does, and waits until the node has
// forgotten its points.
func (p *pool) deleteGroup(n *node, g ident.GroupID) {
	p.deleted.Store(g, true)
	for no, o := range p.all {
		if o.Group == g {
			p.mark(no, true)
		}
	}
	n.Reconcile(g, nil)
	n.awaitIdle()
}

func (m *member) GroupMetadata(g ident.GroupID, foreign []uint32) ([]byte, error) {
	return fmt.Appendf(nil, "about %s %v", g, foreign), nil
}

func (p *pool) tellLocked(changed []BucketObject, gone []uint32) {
	for _, n := range p.nodes {
		if n.Set != nil {
			n.ChangeObjects(changed, gone)
		}
	}
}

// mark condemns, or spares, an object on all nodes.
func (p *pool) mark(no uint32, condemned bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	o := p.all[no]
	o.Condemned = condemned
	p.all[no] = o
	p.tellLocked([]BucketObject{o}, nil)
}

// node adds a node that uploads only when the test calls lift.
func (p *pool) node(src *source, turn int, change func(*Options)) *node {
	b, err := bucket.New(bucket.Options{
		Client:   p.mem,
		Cluster:  ident.ClusterID{UUID: ident.UUID{1}},
		Node:     "n",
		RetryMin: time.Millisecond,
		Tries:    2,
	})
	if err != nil {
		p.tb.Fatal(err)
	}

	n := newNode(p.tb, vfs.NewMem(), src, func(o *Options) {
		o.Bucket, o.LiftAfter, o.noUploader = &member{p, b, turn, ident.NewUUID()}, time.Hour, true
		if change != nil {
			change(o)
		}
	})

	p.join(n)
	return n
}

// join gives a new or reopened node the list of objects.
func (p *pool) join(n *node) {
	p.mu.Lock()
	defer p.mu.Unlock()
	var all []BucketObject
	for _, o := range p.all {
		all = append(all, o)
	}
	n.SetObjects(all)
	if !slices.Contains(p.nodes, n) {
		p.nodes = append(p.nodes, n)
	}
}

// lift makes a node upload all its local content.
func (n *node) lift() error {
	n.tb.Helper()
	n.seal()
	n.awaitIdle()
	return cloud.NewUploader(n.bucket, n.groups, n.deleter).Round(context.Background(), time.Now())
}

func (n *node) mustLift() {
	n.tb.Helper()
	if err := n.lift(); err != nil {
		n.tb.Fatal(err)
	}
}

// indexed waits until the node has indexed all objects.
func (p *pool) indexed(n *node) {
	p.tb.Helper()
	testenv.Until(p.tb, "all objects are indexed", func() bool {
		return len(n.bucket.Unindexed()) == 0
	})
}

// local returns the number of live blocks in the node's local packs.
func (n *node) local() (blocks int64) {
	for no, u := range n.store.Index.Packs.All() {
		if !storepack.IsShared(no) {
			blocks += u.Live
		}
	}
	return blocks
}

// In TestLift one of two nodes uploads the content that both have ingested. Both then read it from
// the bucket and delete their local packs.
func TestLift(t *testing.T) {
	p := newPool(t)
	src := newSource(t, 51)
	src.addVolume(1900<<10 + 512)
	src.addVolume(300 << 10)

	a := p.node(src, 0, func(o *Options) { o.frameCacheBytes = 1 })
	b := p.node(src, 1, func(o *Options) { o.frameCacheBytes = 1 })
	for i := range 20 {
		src.mutate(15)
		q := src.seal()
		for _, n := range []*node{a, b} {
			n.Advance(q.entry)
			n.wait(q, false)
			n.seal()
		}
		if i%6 == 5 {
			a.mustLift()
		}
	}

	a.mustLift()

	for _, n := range []*node{a, b} {
		p.indexed(n)
		if got := n.local(); got != 0 {
			t.Errorf("%d blocks are still in packs of the node", got)
		}
		for _, q := range src.points {
			n.check(q)
		}
		n.awaitCounts()
		if err := n.BucketErr(); err != nil {
			t.Error(err)
		}
	}

	testenv.Until(t, "packs of the nodes are deleted", func() bool {
		x, _ := a.store.PackStore.Usage()
		y, _ := b.store.PackStore.Usage()
		return x+y == 0
	})

	b.close()
	b.open()
	p.join(b)

	for _, q := range src.points {
		b.check(q)
	}

	if len(b.bucket.Unindexed()) != 0 {
		t.Errorf("%d objects are not known to be indexed after a restart", len(b.bucket.Unindexed()))
	}
	if r := mustScrub(t, b); len(r.Damages) != 0 || r.Packs == 0 {
		t.Errorf("scrub of a sound bucket: %+v", r)
	}
}

// TestLiftCrash fails each bucket call in turn, with and without a lost response, and the object's
// registration, and reopens the node each time. Nothing is lost, and in the end everything is in
// the bucket.
func TestLiftCrash(t *testing.T) {
	t.Run("in the clear", func(t *testing.T) { liftCrash(t, func(*Options) {}) })
	t.Run("sealed", func(t *testing.T) { liftCrash(t, func(o *Options) { o.Keys = keystest.Ring(t, o.FS, "node/keys") }) })
}

func liftCrash(t *testing.T, change func(*Options)) {
	t.Helper()
	for k := 0; ; k++ {
		p := newPool(t)
		src := newSource(t, 52)
		src.addVolume(1 << 20)

		n := p.node(src, 0, change)
		for range 3 {
			src.mutate(10)
			q := src.seal()
			n.Advance(q.entry)
			n.wait(q, false)
		}

		calls, hit := 0, false
		p.mem.Fault(func(string, string) error {
			calls++
			if calls-1 < k/2*2 || calls-1 >= k/2*2+2 { // both tries of a call
				return nil
			}
			hit = true
			if k%2 == 1 {
				return buckettest.ErrLost
			}
			return buckettest.ErrInjected
		})

		err := n.lift()
		if hit && err == nil && len(p.all) == 0 {
			t.Errorf("call %d failed and lifting says nothing", k)
		}

		n.close()
		p.mem.Away(false)
		n.open()
		p.join(n)

		for _, q := range src.points {
			n.check(q)
		}

		n.mustLift()
		p.indexed(n)
		for _, q := range src.points {
			n.check(q)
		}

		if n.local() != 0 {
			t.Errorf("call %d: %d blocks are not in the bucket", k, n.local())
		}

		n.close()
		if !hit {
			return
		}
	}
}

// If registering an object fails, its blocks stay on the node and are uploaded later under another
// name.
func TestRefusedObject(t *testing.T) {
	p := newPool(t)
	src := newSource(t, 53)
	src.addVolume(1 << 20)
	n := p.node(src, 0, nil)
	src.mutate(10)
	q := src.seal()
	n.Advance(q.entry)
	n.wait(q, false)
	p.deny = errors.New("no leader")

	if err := n.lift(); !errors.Is(err, p.deny) {
		t.Fatalf("lift: %v", err)
	}

	p.deny = nil
	n.mustLift()
	if got := p.mem.Names("/packs/"); len(got) != 2 {
		t.Errorf("objects %v, want the stray and the other", got)
	}

	n.check(q)
}

// TestLiftBesideDamage damages one frame of a store pack. The other frames are uploaded and the
// error names the damage. After a repair nothing stays on the node.
func TestLiftBesideDamage(t *testing.T) {
	p := newPool(t)
	src := newSource(t, 57)
	v := src.addVolume(1 << 20)
	n := p.node(src, 0, func(o *Options) { o.frameCacheBytes = 1 })

	for i := range int64(4) {
		v.write(i*256<<10, src.random(64<<10))
	}

	q := src.seal()
	n.Advance(q.entry)
	n.wait(q, false)
	n.awaitIdle()
	damage(t, n.fs, "node/replica/store/00000001.pack", 5000)

	if err := n.lift(); !errors.Is(err, storepack.ErrDamaged) {
		t.Fatalf("lift: %v", err)
	}

	p.indexed(n)
	if got := n.local(); got != 16 {
		t.Errorf("%d blocks are on the node, want the 16 of the damaged frame", got)
	}

	content := make([]byte, 64<<10)
	copy(content, v.content)
	if mended, left, err := n.Repair(t.Context(), src.group, v.id, 0, content); mended != 64<<10 || len(left) != 0 || err != nil {
		t.Fatalf("mended %d, left %v, %v", mended, left, err)
	}

	n.mustLift()
	p.indexed(n)
	if got := n.local(); got != 0 {
		t.Errorf("%d blocks are on the node", got)
	}

	n.check(q)
}

// lifted returns a node whose point is only in the bucket and not cached, and the name of the
// object.
func lifted(t *testing.T, p *pool, seed uint64, change func(*Options)) (*source, *sourceVolume, *node, string) {
	t.Helper()
	src := newSource(t, seed)
	v := src.addVolume(1 << 20)

	n := p.node(src, 0, func(o *Options) {
		o.frameCacheBytes = 1
		if change != nil {
			change(o)
		}
	})

	v.write(128<<10, src.random(64<<10))
	v.write(512<<10, src.random(64<<10))
	q := src.seal()
	n.Advance(q.entry)
	n.wait(q, false)
	n.mustLift()
	p.indexed(n)

	names := p.mem.Names("/packs/")
	if len(names) != 1 {
		t.Fatalf("objects %v, want one", names)
	}
	return src, v, n, names[0]
}

// TestLostObject deletes one object and damages another. A scrub reports exactly their content, and
// reads never return wrong data.
func TestLostObject(t *testing.T) {
	for _, c := range []struct {
		name string
		harm func(*pool, string)
		want int64
		kind error
	}{
		{"lost", func(p *pool, name string) { p.mem.Lose(name) }, 128 << 10, storepack.ErrNotFound},
		{"bit flip", func(p *pool, name string) { p.mem.Flip(name, 1000) }, 64 << 10, storepack.ErrDamaged},
	} {
		t.Run(c.name, func(t *testing.T) {
			p := newPool(t)
			src, v, n, name := lifted(t, p, 54, nil)
			c.harm(p, name)

			r := mustScrub(t, n)
			var sum int64
			for _, d := range r.Damages {
				sum += d.Len
				if d.Volume != v.id || !slices.Equal(d.Points, []ident.Point{src.points[0].point}) || !errors.Is(d.Err, c.kind) {
					t.Errorf("damage %+v", d)
				}
			}

			if sum != c.want || r.Damages[0].Off != 128<<10 {
				t.Errorf("damages %+v, want %d bytes from 128 KiB on", r.Damages, c.want)
			}

			q, err := n.Point(src.points[0].point)
			if err != nil {
				t.Fatal(err)
			}
			if err := q.ReadAt(v.id, make([]byte, leaf.BlockSize), 128<<10); !errors.Is(err, c.kind) {
				t.Errorf("reading what is damaged: %v", err)
			}
			if err := q.ReadAt(v.id, make([]byte, 128<<10), 0); err != nil {
				t.Errorf("reading what is sound: %v", err)
			}
		})
	}
}

// While the bucket is unavailable, cached data stays readable. Other reads report the outage, not
// damage.
//
//weir:race
func TestAway(t *testing.T) {
	p := newPool(t)
	src, v, n, _ := lifted(t, p, 55, nil)
	p.mem.Away(true)

	q, err := n.Point(src.points[0].point)
	if err != nil {
		t.Fatal(err)
	}

	err = q.ReadAt(v.id, make([]byte, leaf.BlockSize), 128<<10)
	if !errors.Is(err, storepack.ErrUnreachable) || errors.Is(err, storepack.ErrDamaged) || ingest.Repairable(err) {
		t.Errorf("reading without the bucket: %v", err)
	}
	if _, err := n.Scrub(t.Context(), 0); !errors.Is(err, bucket.ErrUnavailable) {
		t.Errorf("scrub without the bucket: %v", err)
	}
	if r, err := n.ScrubLocal(t.Context(), ScheduledScrub{}); err != nil || len(r.Damages) != 0 {
		t.Errorf("scrub of what is local: %+v, %v", r, err)
	}

	v.write(0, src.random(64<<10))
	next := src.seal()
	n.Advance(next.entry)
	n.wait(next, false)

	if err := n.lift(); !errors.Is(err, bucket.ErrUnavailable) {
		t.Errorf("lift without the bucket: %v", err)
	}

	p.mem.Away(false)
	n.mustLift()
	n.check(src.points[0])
	n.check(next)
}

// TestRepairFromCache loses an object that is fully cached on the node. A scrub restores the blocks
// from the cache, and they are uploaded again.
func TestRepairFromCache(t *testing.T) {
	p := newPool(t)
	cache, err := bucket.OpenCache(t.TempDir(), 1<<20)
	if err != nil {
		t.Fatal(err)
	}

	src, _, n, name := lifted(t, p, 56, func(o *Options) {
		b, err := bucket.New(bucket.Options{Client: p.mem, Cluster: ident.ClusterID{UUID: ident.UUID{1}}, Cache: cache})
		if err != nil {
			t.Fatal(err)
		}
		o.Bucket.(*member).Bucket = b
	})

	p.mem.Lose(name)
	n.check(src.points[0])
	if r := mustScrub(t, n); len(r.Damages) != 0 || r.Repaired != 128<<10 {
		t.Fatalf("scrub: %+v", r)
	}

	n.mustLift()
	p.indexed(n)
	if r := mustScrub(t, n); len(r.Damages) != 0 || r.Repaired != 0 || n.local() != 0 {
		t.Errorf("second scrub: %+v, %d blocks on the node", r, n.local())
	}
}

// TestObjectUse takes an object through its states: needed, dead, condemned and confirmed. A
// condemned object gets no new references.
func TestObjectUse(t *testing.T) {
	p := newPool(t)
	src, v, n, _ := lifted(t, p, 57, nil)
	all := func(ident.GroupID) bool { return true }
	use := func() UnusedObjects {
		t.Helper()
		u, err := n.ObjectUse(all, 10)
		if err != nil {
			t.Fatal(err)
		}
		return u
	}

	const no = 1 | storepack.Shared
	if u := use(); len(u.Dead)+len(u.Confirmed)+len(u.Needed) != 0 {
		t.Fatalf("an object in use: %+v", u)
	}

	p.mark(no, true)
	if u := use(); !slices.Equal(u.Needed, []uint32{no}) {
		t.Fatalf("a condemned object in use: %+v", u)
	}

	p.mark(no, false)
	v.write(128<<10, src.random(64<<10))
	v.write(512<<10, src.random(64<<10))
	q := src.seal()
	n.Advance(q.entry)
	n.wait(q, false)
	n.mustLift()
	n.Reconcile(src.group, []Entry{q.entry})
	testenv.Until(t, "the object is dead", func() bool { return slices.Equal(use().Dead, []uint32{no}) })
	p.mark(no, true)

	if u := use(); !slices.Equal(u.Confirmed, []uint32{no}) {
		t.Fatalf("a condemned object: %+v", u)
	}
	if n.bucket.Pin(no) {
		t.Error("a condemned object is referred to")
	}

	n.ChangeObjects(nil, []uint32{no})
	if u := use(); len(u.Confirmed) != 0 {
		t.Errorf("a deleted object: %+v", u)
	}

	n.check(q)
}

// TestRefresh rewrites an object that is mostly dead.
func TestRefresh(t *testing.T) {
	p := newPool(t)
	src, v, n, _ := lifted(t, p, 58, nil)
	v.write(128<<10, src.random(64<<10))
	v.write(512<<10, src.random(32<<10))
	q := src.seal()
	n.Advance(q.entry)
	n.wait(q, false)
	n.mustLift()
	n.Reconcile(src.group, []Entry{q.entry})
	testenv.Until(t, "the point is forgotten", func() bool { return n.store.Index.Packs.Usage(1|storepack.Shared).Live == 8 })

	if err := cloud.NewUploader(n.bucket, n.groups, n.deleter).RewriteSparse(t.Context()); err != nil {
		t.Fatal(err)
	}

	p.indexed(n)
	if u := n.store.Index.Packs.Usage(1 | storepack.Shared); u.Live != 0 {
		t.Errorf("%d blocks are left in the old object", u.Live)
	}

	n.check(q)
	n.awaitCounts()
}

// TestLiftOfReturnedVolume deletes a volume, restores it from an earlier point, and forgets all
// older points. Its blocks must be uploaded, although their frames use a volume number that no
// point has any more.
func TestLiftOfReturnedVolume(t *testing.T) {
	p := newPool(t)
	src := newSource(t, 61)
	src.addVolume(100<<10).write(0, src.random(50<<10))
	src.addVolume(100<<10).write(0, src.random(60<<10))

	n := p.node(src, 0, nil)
	take := func() *sourcePoint {
		t.Helper()
		q := src.seal()
		n.Advance(q.entry)
		n.wait(q, false)
		return q
	}

	first := take()
	src.dropVolume(1)
	take()
	src.back(first)
	last := take()
	n.Reconcile(src.group, kept([]*sourcePoint{last}))
	n.mustLift()
	p.indexed(n)

	if left := n.local(); left != 0 {
		t.Errorf("%d blocks stay on the node", left)
	}

	n.check(last)
}
