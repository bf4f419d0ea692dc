package raftstore

import (
	"testing"

	"github.com/weirstor/weir/raftstore/bucket/buckettest"
	"github.com/weirstor/weir/tests/testenv"
)

// TestBucketIsNamedOnce gives three nodes a bucket without conditional writes at the same time.
// Before that, one node points to another bucket, which must not get an identity.
//
//weir:extra
func TestBucketIsNamedOnce(t *testing.T) {
	t.Parallel()
	s := buckettest.StartServer(t)
	c := startBucketCluster(t, 3, nil, nil)
	w := newWriter(t, c.gateway(), 1<<20, testenv.Seed(t))
	w.mustOpen()
	head := w.epoch("")
	w.sameEverywhere(c, head)

	wrong, other := c.follower(), buckettest.New()
	c.stop(wrong)
	opt := c.options(wrong)
	opt.Bucket.Client = other
	c.openWith(wrong, opt)
	testenv.Until(t, "the node looks for an identity", func() bool { return other.Count("get") > 2 })

	if names := other.Names(""); len(names) > 0 && c.leader() != wrong {
		t.Errorf("a node that does not lead has written %q", names)
	}

	b2 := Bucket{
		Address:     s.Front(buckettest.AsB2),
		Credentials: s.Keys(),
		LiftAfter:   opt.Bucket.LiftAfter,
		CacheBytes:  -1,
	}

	c.bucket = func(string) Bucket { return b2 }
	for _, each := range []func(string){func(n string) { c.stop(n) }, func(n string) { c.open(n) }} {
		for _, name := range []string{"n1", "n2", "n3"} {
			each(name)
		}
	}

	c.inBucket()
	w.sameEverywhere(c, head)

	for name, n := range c.nodes {
		if err := n.ProbeBucket(t.Context()); err != nil {
			t.Errorf("%s: %v", name, err)
		}
		c.stop(name)
	}
}
