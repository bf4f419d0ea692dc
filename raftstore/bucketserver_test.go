package raftstore

import (
	"bytes"
	"os"
	"slices"
	"testing"
	"time"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/raftstore/bucket/buckettest"
	"github.com/weirstor/weir/raftstore/consensus"
	"github.com/weirstor/weir/raftstore/internal/fault"
	"github.com/weirstor/weir/raftstore/meta"
	"github.com/weirstor/weir/replicate/rpc"
	"github.com/weirstor/weir/tests/testenv"
)

// onServer configures nodes to use the bucket of a real server.
func onServer(s *buckettest.Server) func(*Bucket) {
	keys := s.Keys()
	return func(b *Bucket) {
		b.LiftAfter = 200 * time.Millisecond
		b.Client, b.Address, b.Credentials = nil, s.URL(), keys
	}
}

// TestBucketServer runs three nodes with a real S3 server. Points read back on each node, the
// bucket has an outage, and space is freed. An object deleted and one damaged outside Weir are
// reported with their points and ranges.
//
//weir:extra
func TestBucketServer(t *testing.T) {
	t.Parallel()
	s := buckettest.StartServer(t)
	c := startBucketCluster(t, 3, nil, onServer(s))
	w := newWriter(t, c.gateway(), 1<<20, testenv.Seed(t))
	w.mustOpen()

	kept := map[ident.Point][]byte{}
	epochs := func(n int) (head ident.Point) {
		t.Helper()
		for range n {
			head = w.epoch("")
			kept[head] = bytes.Clone(w.now)
		}
		return head
	}

	check := func() {
		t.Helper()
		for name, n := range c.nodes {
			for p, want := range kept {
				got, err := w.read(n, p)
				if err != nil || !bytes.Equal(got, want) {
					t.Fatalf("%s: content differs at %s: %v", name, p, err)
				}
			}
		}
	}

	w.sameEverywhere(c, epochs(4))
	c.inBucket()
	check()

	for name, n := range c.nodes {
		if err := n.ProbeBucket(t.Context()); err != nil {
			t.Errorf("%s: probe: %v", name, err)
		}
	}

	testenv.Progress(t, "the first points are in the bucket")
	s.Stop()
	head := epochs(3)
	s.Start()
	w.sameEverywhere(c, head)
	c.inBucket()
	check()

	for name, n := range c.nodes {
		testenv.Until(t, name+" says that the bucket works", func() bool { return n.BucketErr() == nil })
	}

	testenv.Progress(t, "the outage is over")
	lost := head
	w.keepLast(1)

	all, packs := w.writeAt("", 0, int64(len(w.now)))
	if _, err := w.send(all, packs...); err != nil {
		t.Fatal(err)
	}

	w.sameEverywhere(c, all.Point())
	c.inBucket()
	testenv.Until(t, "space is freed in the bucket", func() bool {
		known := consensus.View(c.nodes[c.leader()].raft, func(st *meta.State) []meta.Object { return st.Objects.All() })
		return known[0].Newest >= 8 && len(s.Objects("/packs/")) == len(known)
	})

	w.sameEverywhere(c, w.epoch(""))
	c.inBucket()
	c.collected()
	testenv.Progress(t, "the space is freed")

	for _, name := range []string{"n1", "n2", "n3"} { // restart to empty the memory caches
		c.stop(name)
		c.start(name)
	}

	if _, err := w.read(c.nodes[c.leader()], lost); err == nil {
		t.Error("a point that is not kept is read")
	}

	damageAndScrub(t, c, w, s)
}

// collected waits until each object in the bucket is needed by all nodes.
func (c *testCluster) collected() {
	c.t.Helper()
	testenv.Until(c.t, "the bucket holds what is needed and nothing else", func() bool {
		known := c.objects()
		for _, n := range c.nodes {
			u, err := n.store.Copies.ObjectUse(func(ident.GroupID) bool { return true }, 100)
			if err != nil || len(u.Dead)+len(u.Confirmed)+len(u.Needed)+u.Past > 0 {
				return false
			}
		}
		return slices.Equal(known, c.objects())
	})
}

// damageAndScrub deletes one object, damages another, and runs a scrub on all nodes.
func damageAndScrub(t *testing.T, c *testCluster, w *writer, s *buckettest.Server) {
	t.Helper()
	files := s.Objects("/packs/")
	if len(files) < 2 {
		t.Fatalf("%d objects are left, two are needed", len(files))
	}
	if err := os.Remove(files[0]); err != nil {
		t.Fatal(err)
	}
	if err := buckettest.Flip(files[1], 200); err != nil {
		t.Fatal(err)
	}

	r, err := rpc.NewPointsClient(w.cl).Scrub(w.ctx(), &rpc.ScrubRequest{Everywhere: true})
	if err != nil {
		t.Fatal(err)
	}

	for _, n := range r.GetNodes() {
		if n.GetError() != "" || len(n.GetDamages()) == 0 {
			t.Errorf("scrub of %s: %q, damages %v", n.GetNode(), n.GetError(), n.GetDamages())
		}

		bad := make([]bool, len(w.now)/4096)
		for _, d := range n.GetDamages() {
			if len(d.GetEnds()) == 0 {
				t.Errorf("damage without a point: %v", d)
			}
			for i := d.GetOffset() / 4096; i < (d.GetOffset()+d.GetLength())/4096; i++ {
				bad[i] = true
			}
		}

		w.readsAsNamed(t, c.nodes[n.GetNode()], bad)
	}
}

// readsAsNamed reads each block of the head at a node. Exactly the blocks reported as damaged must
// fail.
func (w *writer) readsAsNamed(t *testing.T, n *Node, bad []bool) {
	t.Helper()
	p, err := n.store.Copies.Point(w.head)
	if err != nil {
		t.Fatal(err)
	}

	for i := range bad {
		b := make([]byte, 4096)
		err := p.ReadAt(w.volume, b, int64(i)*4096)
		switch {
		case (err != nil) != bad[i]:
			t.Errorf("%s: block %d, named damaged: %v, reads: %v", n.Name(), i, bad[i], err)
		case err == nil && !bytes.Equal(b, w.now[i*4096:(i+1)*4096]):
			t.Errorf("%s: block %d reads as something else", n.Name(), i)
		}
	}
}

// TestBucketSteps fails and stops a node at each step of storing, registering and deleting an
// object. Every point stays readable, and no orphan remains in the bucket.
//
//weir:extra
func TestBucketSteps(t *testing.T) {
	t.Parallel()
	for _, at := range []fault.Step{fault.BeforeObjectUpload, fault.AfterObjectUpload, fault.ObjectRegistered, fault.BeforeManifestUpload, fault.AfterManifestUpload, fault.BeforeObjectDelete, fault.AfterObjectDelete} {
		t.Run(string(at), func(t *testing.T) {
			t.Parallel()
			mem := buckettest.New()
			c := startBucketCluster(t, 3, mem, func(b *Bucket) { b.OrphanAge, b.OrphanInterval = time.Minute, time.Second })
			w := newWriter(t, c.gateway(), 512<<10, testenv.Seed(t))
			w.mustOpen()
			w.keepLast(1)

			leader := c.leader()
			who := leader // the leader does the deleting
			if at != fault.BeforeObjectDelete && at != fault.AfterObjectDelete {
				for name, n := range c.nodes {
					testenv.Until(t, "the group is placed", func() bool { return n.bucket.Rank(w.group) >= 0 })
					if n.bucket.Rank(w.group) == 0 {
						who = name
					}
				}
			}

			died := c.arm(who, at)
			var head ident.Point
			for dead := false; !dead; {
				head = w.epoch("")
				w.sameEverywhere(c, head)
				select {
				case <-died:
					dead = true
				case <-time.After(100 * time.Millisecond):
				}
			}

			c.stop(who)
			c.disarm()
			head = w.epoch("")
			w.sameEverywhere(c, head)
			c.start(who)
			head = w.epoch("")
			w.sameEverywhere(c, head)
			c.inBucket()
			mem.Pass(2 * time.Minute)
			testenv.Until(t, "only what is known is in the bucket", func() bool { return len(mem.Names("/packs/")) == len(c.objects()) })
			w.sameEverywhere(c, head)
		})
	}
}
