package raftstore

import (
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/raftstore/bucket/buckettest"
	"github.com/weirstor/weir/raftstore/consensus"
	"github.com/weirstor/weir/raftstore/meta"
	"github.com/weirstor/weir/tests/testenv"
)

// withConstantLeafKey gives a cluster without nodes the same leaf key for every seed. A node finds
// duplicates through one leaf in eight, so under some keys it finds none among a test's few blocks.
func (c *testCluster) withConstantLeafKey() *testCluster {
	c.leafKey, _ = leaf.KeyOf(noise(0, leaf.KeyBytes)) // it has the right size
	return c
}

// One gateway writes some content once, and another group writes it twice. The setting lending
// decides how many copies remain.
//
//weir:race-soak-only
func TestStoreSharesWithinLendingDomains(t *testing.T) {
	for name, d := range map[string]struct {
		scope  DedupScope
		second string
		copies int64
	}{
		"default":          {"", "other", 1},
		"the same gateway": {DedupGateway, "gw", 1},
		"another gateway":  {DedupGateway, "other", 2},
	} {
		t.Run(name, func(t *testing.T) {
			c := newTestCluster(t).withConstantLeafKey()
			c.real = true
			opt := c.options("n1")
			opt.Lending, opt.coldAfter = d.scope, 50*time.Millisecond

			n := c.openWith("n1", opt)
			if err := n.WaitReady(t.Context()); err != nil {
				t.Fatal(err)
			}

			const size = 256 << 10
			a, b := c.borrowingGateway("gw", 1<<20, nil), c.borrowingGateway(d.second, 1<<20, nil)
			once := noise(1, size)
			twice := slices.Repeat(once, 2)
			a.write(once, 0)
			a.shows(c, once)
			b.write(twice, 0)
			b.shows(c, twice)
			testenv.Until(t, "the duplicates are gone", func() bool { return n.StoreUsage().PackBytes/size == d.copies })
			a.shows(c, once)
			b.shows(c, twice)
		})
	}
}

// A cluster enables references by itself, keeps one of three copies in its bucket, and is recovered
// from there.
//
//weir:race-soak-only
func TestRecoverSharedBlocks(t *testing.T) {
	c := newBucketCluster(t, buckettest.New(), nil).withConstantLeafKey().startNodes(1)
	testenv.Until(t, "references are enabled", c.nodes["n1"].bucket.AllowsReferences)

	const size = 256 << 10
	g, content := c.borrowingGateway("gw", 1<<20, nil), noise(1, size)
	for i := range 3 {
		g.write(content, int64(i)*size)
		g.shows(c, slices.Repeat(content, i+1))
		c.inBucket()
	}

	head := g.Commit()
	testenv.Until(t, "the objects without content are deleted", func() bool { return len(c.objects()) == 1 })
	c.told("n1", g.Group())
	c.stop("n1")

	if err := os.RemoveAll(filepath.Join(c.dir, "n1")); err != nil {
		t.Fatal(err)
	}
	if _, err := c.recover("n1", false); err != nil {
		t.Fatal(err)
	}

	d, err := c.start("n1").Device(head, g.Volume())
	if err != nil {
		t.Fatal(err)
	}

	got := make([]byte, 3*size)
	if err := d.ReadAt(got, 0); err != nil || !slices.Equal(got, slices.Repeat(content, 3)) {
		t.Errorf("the recovered point has other content: %v", err)
	}
}

// Two groups keep one copy in the bucket, and are recovered from it. The group that uploaded the
// copy is then deleted. Its object is removed once the other group has its own, and that group can
// still be recovered.
//
//weir:race-soak-only
func TestGroupsShareObjects(t *testing.T) {
	mem := buckettest.New()
	c := newBucketCluster(t, mem, nil).withConstantLeafKey().startNodes(1)
	testenv.Until(t, "references are enabled", c.nodes["n1"].bucket.AllowsReferences)

	content := noise(1, 256<<10)
	a, b := c.borrowingGateway("gw", 1<<20, nil), c.borrowingGateway("other", 1<<20, nil)
	for _, g := range []*borrowingGateway{a, b} {
		g.write(content, 0)
		g.shows(c, content)
		c.inBucket()
		c.told("n1", g.Group())
	}

	onlyOf := func(g *borrowingGateway) func() bool {
		return func() bool {
			left := c.objects()
			return len(left) == 1 && left[0].Group == g.Group() && len(mem.Names("/packs/")) == 1
		}
	}

	testenv.Until(t, "one object has the content", onlyOf(a))

	head := b.Commit()
	readsBack := func() {
		t.Helper()
		got := make([]byte, len(content))
		d, err := c.nodes["n1"].Device(head, b.Volume())
		if err != nil || d.ReadAt(got, 0) != nil || !slices.Equal(got, content) {
			t.Fatalf("the point has other content: %v", err)
		}
	}

	loseCluster := func() {
		t.Helper()
		c.stop("n1")
		if err := os.RemoveAll(filepath.Join(c.dir, "n1")); err != nil {
			t.Fatal(err)
		}
		if _, err := c.recover("n1", false); err != nil {
			t.Fatal(err)
		}
		if err := c.start("n1").WaitReady(t.Context()); err != nil {
			t.Fatal(err)
		}

		readsBack()
	}

	loseCluster() // both manifests list the object
	raft := c.nodes[c.leader()].raft
	term := consensus.View(raft, func(s *meta.State) uint64 { g, _ := s.Group(a.Group()); return g.Term })
	if _, err := raft.Propose(&meta.DeleteGroup{Group: a.Group(), Term: term}); err != nil {
		t.Fatal(err)
	}

	testenv.Until(t, "the other group has its own object", onlyOf(b))
	readsBack()
	loseCluster()
}
