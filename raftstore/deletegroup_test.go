package raftstore

import (
	"slices"
	"testing"

	"github.com/weirstor/weir/raftstore/bucket/buckettest"
	"github.com/weirstor/weir/raftstore/meta"
	"github.com/weirstor/weir/replicate/rpc"
	"github.com/weirstor/weir/tests/testenv"
)

// A deleted group is removed from the bucket and from every node, including one that was down.
// Another group stays intact.
func TestDeletedGroupLeavesNothing(t *testing.T) {
	t.Parallel()
	mem := buckettest.New()
	c := startBucketCluster(t, 3, mem, nil)
	gone, stays := newWriter(t, c.gateway(), 512<<10, 1), newWriter(t, c.gateway(), 512<<10, 2)
	for _, w := range []*writer{gone, stays} {
		w.mustOpen()
		w.sameEverywhere(c, w.epoch("named"))
	}

	c.inBucket()
	told := func(w *writer) bool { return len(mem.Names(w.group.String())) > 0 }
	testenv.Until(t, "the bucket tells of both", func() bool { return told(gone) && told(stays) })
	calls, q := rpc.NewProviderClient(gone.cl), &rpc.DeleteGroupRequest{Group: gone.group.UUID[:]}
	gone.status() // the gateway is online
	wantErr(t, c.ask(c.operator(), "Provider/DeleteGroup", q), rpc.ErrInUse)

	if r, err := calls.DeleteGroup(gone.ctx(), &rpc.DeleteGroupRequest{Group: q.Group, DryRun: true}); r.GetNamed() != 1 || len(gone.points()) != 1 {
		t.Fatalf("dry run: %v, %v", r, err)
	}

	away := c.follower()
	c.stop(away)
	for range 2 {
		wantErr(t, c.ask(gone.cl, "Provider/DeleteGroup", q), nil)
	}

	wantErr(t, gone.put(randomPack(100)), rpc.ErrDenied)
	testenv.Until(t, "its manifest is deleted", func() bool { return !told(gone) })
	c.start(away) // another group may refer to its objects there

	testenv.Until(t, "the bucket has nothing of it", func() bool {
		left := c.objects()
		return !told(gone) && len(mem.Names("/packs/")) == len(left) && !slices.ContainsFunc(left, func(o meta.Object) bool { return o.Group == gone.group })
	})

	for name, n := range c.nodes {
		testenv.Until(t, name+" has no point of it", func() bool { return n.store.Copies.Verified(gone.group).IsZero() })
	}

	stays.sameEverywhere(c, stays.epoch(""))
	c.inBucket()
	r, err := rpc.NewPointsClient(c.operator()).Scrub(t.Context(), &rpc.ScrubRequest{Everywhere: true})
	wantErr(t, err, nil)

	for _, n := range r.GetNodes() {
		if err := c.nodes[n.GetNode()].BucketErr(); err != nil || n.GetError() != "" || len(n.GetDamages()) > 0 || !told(stays) {
			t.Errorf("afterwards: %v, %v", n, err)
		}
	}
}
