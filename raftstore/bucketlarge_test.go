package raftstore

import (
	"testing"

	"github.com/weirstor/weir/raftstore/bucket/buckettest"
	"github.com/weirstor/weir/tests/testenv"
)

// TestBucketLargeEpoch sends one epoch, like a merged one, whose packs exceed the limit of the
// upload backlog. The packs wait for their commit, not for the bucket, so refusing them would block
// forever.
//
//weir:extra
func TestBucketLargeEpoch(t *testing.T) {
	t.Parallel()
	c := startBucketCluster(t, 1, buckettest.New(), func(b *Bucket) { b.LocalMax = 4 << 20 })
	w := newWriter(t, c.gateway(), 24<<20, testenv.Seed(t))
	w.mustOpen()

	commit, packs := w.writeAt("", 0, 24<<20)
	if len(packs) < 3 {
		t.Fatalf("%d packs, the test means nothing", len(packs))
	}

	for i, p := range packs {
		if err := w.put(p); err != nil {
			t.Fatalf("pack %d of %d: %v", i, len(packs), err)
		}
	}

	if _, err := w.send(commit); err != nil {
		t.Fatal(err)
	}

	w.sameEverywhere(c, commit.Point())
	c.inBucket()
	testenv.Until(t, "the node takes packs again", func() bool { return c.nodes["n1"].store.CheckBacklog() == nil })
}
