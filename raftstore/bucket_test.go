package raftstore

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/raftstore/bucket"
	"github.com/weirstor/weir/raftstore/bucket/buckettest"
	"github.com/weirstor/weir/raftstore/consensus"
	"github.com/weirstor/weir/raftstore/internal/cloud"
	"github.com/weirstor/weir/raftstore/meta"
	"github.com/weirstor/weir/replicate/rpc"
	"github.com/weirstor/weir/tests/testenv"
)

// startBucketCluster is startRealCluster with a bucket to which content is uploaded almost at once.
func startBucketCluster(t testing.TB, nodes int, client bucket.Client, change func(*Bucket)) *testCluster {
	t.Helper()
	return newBucketCluster(t, client, change).startNodes(nodes)
}

// newBucketCluster is startBucketCluster without nodes.
func newBucketCluster(t testing.TB, client bucket.Client, change func(*Bucket)) *testCluster {
	t.Helper()
	c := newTestCluster(t)
	c.real = true
	c.bucket = func(string) Bucket {
		b := Bucket{Client: client, LiftAfter: 20 * time.Millisecond, CacheBytes: -1}
		if change != nil {
			change(&b)
		}
		return b
	}
	return c
}

// inBucket waits until no node has local store packs.
func (c *testCluster) inBucket() {
	c.t.Helper()
	for name, n := range c.nodes {
		testenv.Until(c.t, "the store packs of "+name+" are in the bucket", func() bool { return n.store.Copies.LocalBytes() == 0 })
	}
}

func (c *testCluster) objects() []meta.Object {
	return consensus.View(c.nodes[c.leader()].raft, func(st *meta.State) []meta.Object { return st.Objects.All() })
}

// TestBucket stores the packs of three nodes in a bucket, and replaces a node that lost its disk.
// Every point reads back unchanged, and no node keeps local content.
func TestBucket(t *testing.T) {
	t.Parallel()
	mem := buckettest.New()
	c := startBucketCluster(t, 3, mem, nil)
	w := newWriter(t, c.gateway(), 2<<20, testenv.Seed(t))
	w.mustOpen()

	kept := map[ident.Point][]byte{}
	var head ident.Point
	for i := range 8 {
		head = w.epoch("")
		kept[head] = bytes.Clone(w.now)
		if i == 4 {
			w.sameEverywhere(c, head)
			c.inBucket()
		}
	}

	w.sameEverywhere(c, head)
	c.inBucket()

	check := func(nodes ...string) {
		t.Helper()
		for _, name := range nodes {
			for p, want := range kept {
				got, err := w.read(c.nodes[name], p)
				if err != nil || !bytes.Equal(got, want) {
					t.Fatalf("%s: content differs at %s: %v", name, p, err)
				}
			}
		}
	}

	check("n1", "n2", "n3")
	gone := c.follower()
	c.stop(gone)

	if err := os.RemoveAll(filepath.Join(c.dir, gone)); err != nil {
		t.Fatal(err)
	}

	check(c.leader())
	head = w.epoch("")
	kept[head] = bytes.Clone(w.now)
	c.start(gone)
	w.sameEverywhere(c, head)
	c.inBucket()
	check("n1", "n2", "n3")

	for name, n := range c.nodes {
		testenv.Eventually(t, name+" says that the bucket works", n.BucketErr)
	}
}

// TestBucketIsFreed overwrites a volume repeatedly with few points retained. Unneeded objects are
// deleted from the bucket, and so is one that was never registered.
func TestBucketIsFreed(t *testing.T) {
	t.Parallel()
	mem := buckettest.New()
	c := startBucketCluster(t, 3, mem, func(b *Bucket) { b.OrphanAge, b.OrphanInterval = time.Minute, time.Second })
	w := newWriter(t, c.gateway(), 512<<10, testenv.Seed(t))
	w.mustOpen()
	w.keepLast(1)
	highest := uint32(0)

	var head ident.Point
	for range 12 {
		head = w.epoch("")
		w.sameEverywhere(c, head)
		c.inBucket()
	}

	for _, o := range c.objects() {
		highest = max(highest, o.Number)
	}

	if highest < 3 {
		t.Fatalf("%d objects were made, the test means nothing", highest)
	}

	testenv.Until(t, "objects are deleted", func() bool { return len(c.objects()) < int(highest) })
	stray := "x"
	for _, name := range mem.Names("/packs/") {
		stray = name[:len(name)-8] + "00000000"
	}

	if err := mem.Put(t.Context(), stray, []byte("of a node that has died"), true); err != nil {
		t.Fatal(err)
	}

	mem.Pass(2 * time.Minute)
	testenv.Until(t, "the stray is deleted", func() bool { return len(mem.Names(stray)) == 0 })
	testenv.Until(t, "only what is known is in the bucket", func() bool { return len(mem.Names("/packs/")) == len(c.objects()) })
	w.sameEverywhere(c, head)
}

// TestBucketAway makes the bucket unavailable while a gateway writes. Commits continue until the
// nodes' backlog is too large, then fail as on a full disk. Everything resumes automatically when
// the bucket returns.
func TestBucketAway(t *testing.T) {
	t.Parallel()
	mem := buckettest.New()
	c := startBucketCluster(t, 3, mem, func(b *Bucket) { b.LocalMax = 256 << 10 })
	w := newWriter(t, c.gateway(), 2<<20, testenv.Seed(t))
	w.mustOpen()
	head := w.epoch("")
	w.sameEverywhere(c, head)
	c.inBucket()
	mem.Away(true)

	var full error
	for range 1000 {
		commit, inline := w.write("")
		if _, full = w.send(commit, inline...); full != nil {
			break
		}
	}

	if !errors.Is(full, rpc.ErrFull) {
		t.Fatalf("without a bucket: %v, want %v", full, rpc.ErrFull)
	}

	for name, n := range c.nodes {
		testenv.Until(t, name+" says what is wrong", func() bool { return n.BucketErr() != nil })
	}

	mem.Away(false)
	c.inBucket()
	testenv.Until(t, "nodes take packs again", func() bool { return c.nodes[c.leader()].store.CheckBacklog() == nil })

	for name, n := range c.nodes {
		testenv.Until(t, name+" is content", func() bool { return n.BucketErr() == nil })
	}
}

// TestOtherBucket gives a node the wrong bucket. The node reports it, treats nothing as lost, and
// keeps its local content until it has the right bucket.
func TestOtherBucket(t *testing.T) {
	t.Parallel()
	mem, other := buckettest.New(), buckettest.New()
	c := startBucketCluster(t, 3, mem, nil)
	w := newWriter(t, c.gateway(), 1<<20, testenv.Seed(t))
	w.mustOpen()
	head := w.epoch("")
	w.sameEverywhere(c, head)
	c.inBucket()
	wrong := c.follower()
	c.stop(wrong)
	opt := c.options(wrong)
	opt.Bucket.Client = other
	c.openWith(wrong, opt)

	n := c.nodes[wrong]
	testenv.Until(t, "the node knows of the cluster's bucket", func() bool {
		return !consensus.View(n.raft, func(st *meta.State) ident.UUID { return st.Objects.Bucket() }).IsZero()
	})

	if err := n.ProbeBucket(t.Context()); !errors.Is(err, cloud.ErrOtherBucket) {
		t.Errorf("probe of another bucket: %v", err)
	}
	if _, err := w.read(n, head); err == nil || errors.Is(err, rpc.ErrDamaged) {
		t.Errorf("read from another bucket: %v", err)
	}

	c.stop(wrong)
	c.start(wrong)
	w.sameEverywhere(c, w.epoch(""))
}
