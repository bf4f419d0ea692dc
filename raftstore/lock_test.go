package raftstore

import (
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/raftstore/consensus"
	"github.com/weirstor/weir/raftstore/meta"
	"github.com/weirstor/weir/raftstore/rights"
	"github.com/weirstor/weir/replicate/rpc"
	"github.com/weirstor/weir/tests/testenv"
)

// TestLockHoldsAgainstTheGateway tries each call with which a gateway could destroy a point, under
// a leader that did not set the lock.
//
//weir:race
func TestLockHoldsAgainstTheGateway(t *testing.T) {
	c := startRealCluster(t, 3)
	w := newWriter(t, c.gateway(), 1<<20, testenv.Seed(t))
	w.mustOpen()
	locked, id := w.epoch("good"), w.group.UUID[:]
	want := map[ident.Point][]byte{locked: append([]byte(nil), w.now...)}

	operator := rpc.NewPointsClient(c.clientAs(c.ca.Issue(rights.Operator, "olga")))
	if _, err := operator.SetLock(w.ctx(), &rpc.SetLockRequest{Group: id, Days: 7, QuotaBytes: 16 << 20}); err != nil {
		t.Fatal(err)
	}

	w.sameEverywhere(c, w.epoch(""))
	c.stop(c.leader())
	want[w.epoch("")] = w.now

	points, calls := rpc.NewPointsClient(w.cl), rpc.NewProviderClient(w.cl)
	outcome := func(_ any, err error) error { return err }
	for what, err := range map[string]error{
		"delete":            outcome(calls.DeletePoints(w.ctx(), &rpc.DeletePointsRequest{Points: []*rpc.Point{rpc.FromPoint(locked)}})),
		"rename":            outcome(calls.NamePoint(w.ctx(), &rpc.NamePointRequest{Point: rpc.FromPoint(locked)})),
		"unlock":            outcome(points.SetLock(w.ctx(), &rpc.SetLockRequest{Group: id, Shorten: true})),
		"no quota":          outcome(points.SetQuota(w.ctx(), &rpc.SetQuotaRequest{Group: id})),
		"other quota":       outcome(points.SetQuota(w.ctx(), &rpc.SetQuotaRequest{Group: id, Bytes: 32 << 20})),
		"operator shortens": outcome(operator.SetLock(w.ctx(), &rpc.SetLockRequest{Group: id, Days: 1, Shorten: true})),
	} {
		if err == nil || what != "unlock" && !strings.Contains(err.Error(), "lock") {
			t.Errorf("%s: %v", what, err)
		}
	}

	if _, err := calls.SetRetention(w.ctx(), &rpc.SetRetentionRequest{Group: id, KeepLast: 1}); err != nil {
		t.Fatal(err)
	}

	testenv.Until(t, "the rule has deleted what it may", func() bool { return len(w.points()) == 2 })
	w.sameEverywhere(c, w.head)
	if got := w.reads(c.nodes[c.leader()], want); got != 2 {
		t.Errorf("%d points are read", got)
	}
}

// TestLockRoom replaces 1 MiB of 8 MiB of incompressible data in half a day. Then the node's clock
// jumps by a year.
func TestLockRoom(t *testing.T) {
	const mib = 1 << 20
	c := newTestCluster(t)
	c.real = true
	var ahead atomic.Int64
	opt := c.options("n1")
	opt.Now = func() time.Time { return time.Now().Add(time.Duration(ahead.Load())) }
	n := c.openWith("n1", opt)
	w, other := newWriter(t, c.gateway(), 16*mib, testenv.Seed(t)), c.gateway()
	w.mustOpen()
	other.mustOpen()

	for _, size := range []int64{8 * mib, mib} {
		ahead.Add(int64(12 * time.Hour))
		commit, packs := w.writeAt("", 0, size)
		commit.Time = opt.Now().UnixNano()
		for _, p := range packs {
			if err := w.put(p); err != nil {
				t.Fatal(err)
			}
		}
		if _, err := w.send(commit); err != nil {
			t.Fatal(err)
		}
	}

	w.balanced(c, w.head, 0)

	operator := rpc.NewPointsClient(c.clientAs(c.ca.Issue(rights.Operator, "olga")))
	set := func(g ident.GroupID, quota uint64, dry bool) (*rpc.LockRoom, error) {
		r, err := operator.SetLock(w.ctx(), &rpc.SetLockRequest{
			Group:      g.UUID[:],
			Days:       10,
			QuotaBytes: quota,
			DryRun:     dry,
		})
		return r.GetRoom(), err
	}

	r, err := set(w.group, 0, true)
	days := consensus.View(n.raft, func(s *meta.State) uint32 { g, _ := s.Group(w.group); return g.LockDays })
	if err != nil || r.Content != 8*mib || (r.Daily+mib/8)/(mib/4) != 8 || r.Least != 18*mib || r.Advised != 42*mib || days != 0 {
		t.Fatalf("room %v, %v", r, err)
	}

	for _, quota := range []uint64{0, r.Least - 1, 1 << 60} {
		_, err = set(w.group, quota, false)
		wantErr(t, err, rpc.ErrBadRequest)
	}

	if _, err := set(w.group, r.Most/10*7, false); err != nil {
		t.Fatal(err)
	}

	_, err = set(other.group, r.Most/10*7, false)
	wantErr(t, err, rpc.ErrBadRequest)

	locked := w.head

	for range 3 {
		ahead.Add(int64(120 * 24 * time.Hour))
		w.epoch("")
		if _, err := n.raft.Propose(&meta.SetRetention{Group: w.group, KeepLast: 1}); err != nil {
			t.Fatal(err)
		}
		testenv.Until(t, "the rule has deleted what it may", func() bool { return len(w.points()) <= 2 })
	}

	if p := w.points()[0]; p.GetPoint().GetEnd() != uint64(locked.End) || p.GetLockedSeconds() < 9*86400 {
		t.Errorf("the oldest point is %v", p)
	}
}
