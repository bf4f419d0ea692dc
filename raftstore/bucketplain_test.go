package raftstore

import (
	"errors"
	"testing"

	"github.com/weirstor/weir/raftstore/bucket/buckettest"
	"github.com/weirstor/weir/raftstore/keys"
	"github.com/weirstor/weir/tests/testenv"
)

// A node without a key leaves a new bucket empty until plain data is chosen. A bucket that is in
// use needs no such choice.
func TestNewBucketNeedsAKeyOrAChoice(t *testing.T) {
	t.Parallel()
	mem, undecided := buckettest.New(), true
	c := startBucketCluster(t, 1, mem, func(b *Bucket) { b.Undecided = undecided })
	w := newWriter(t, c.gateway(), 1<<20, testenv.Seed(t))
	w.mustOpen()
	w.sameEverywhere(c, w.epoch(""))

	testenv.Until(t, "the node asks for a key", func() bool { return errors.Is(c.nodes["n1"].BucketErr(), keys.ErrKey) })
	if names := mem.Names(""); len(names) > 0 {
		t.Errorf("the bucket has %q", names)
	}

	for _, undecided = range []bool{false, true} {
		c.stop("n1")
		c.open("n1")
		w.mustOpen()
		w.sameEverywhere(c, w.epoch(""))
		c.inBucket()
	}
}
