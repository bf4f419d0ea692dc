package raftstore

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/raftstore/consensus"
	"github.com/weirstor/weir/raftstore/meta"
	"github.com/weirstor/weir/replicate/rpc"
	"github.com/weirstor/weir/tests/testenv"
)

func (g *testGateway) setQuota(bytes uint64) {
	g.t.Helper()
	if _, err := rpc.NewPointsClient(g.cl).SetQuota(g.ctx(), &rpc.SetQuotaRequest{Group: g.group.UUID[:], Bytes: bytes}); err != nil {
		g.t.Fatal(err)
	}
}

// status returns the cluster's status of the group.
func (g *testGateway) status() *rpc.GroupStatus {
	g.t.Helper()
	st, err := rpc.NewProviderClient(g.cl).Status(g.ctx(), &rpc.StatusRequest{})
	if err != nil {
		g.t.Fatal(err)
	}

	for _, s := range st.GetGroups() {
		if id, err := rpc.ToGroup(s.GetGroup()); err == nil && id == g.group {
			return s
		}
	}

	g.t.Fatalf("the cluster does not know group %s", g.group)
	return nil
}

// balanced waits until every node has ingested the point and knows the group's size and quota. It
// returns the smallest and largest size on any node.
func (w *writer) balanced(c *testCluster, p ident.Point, quota uint64) (least, most uint64) {
	w.t.Helper()
	least = ^uint64(0)
	for name, n := range c.nodes {
		testenv.Until(w.t, name+" knows what the group holds", func() bool {
			return n.store.Copies.Verified(w.group) == p && n.store.StoredBytes(w.group) > 0 &&
				consensus.View(n.raft, func(s *meta.State) uint64 { return s.QuotaOf(w.group) }) == quota
		})
		least, most = min(least, n.store.StoredBytes(w.group)), max(most, n.store.StoredBytes(w.group))
	}
	return least, most
}

// TestQuota fills a group to its quota. Its packs are refused, and those of another group are not.
// It resumes when the quota is raised, when points are deleted, and when retention frees enough
// space. A snapshot is kept.
func TestQuota(t *testing.T) {
	c := startRealCluster(t, 3)
	w := newWriter(t, c.gateway(), 4<<20, testenv.Seed(t))
	other := newWriter(t, c.gateway(), 1<<20, testenv.Seed(t))
	w.mustOpen()
	other.mustOpen()

	refused := func() (again func()) {
		t.Helper()
		commit, packs := w.writeAt("", 0, 64<<12)
		_, err := w.send(commit, packs...)
		wantErr(t, err, rpc.ErrQuota)

		if text := fmt.Sprint(err); !strings.Contains(text, "raise the quota, delete snapshots or shorten retention") {
			t.Errorf("refusal says %q", text)
		}

		wantErr(t, w.put(packs[0]), rpc.ErrQuota)

		// The gateway can learn of the refusal without sending the pack.
		_, err = rpc.NewProviderClient(w.cl).HavePacks(w.ctx(), &rpc.HavePacksRequest{
			Group: w.group.UUID[:],
			Term:  w.term,
			Packs: []*rpc.PackRef{{Id: packs[0].ID[:], Size: packs[0].Size}},
		})
		wantErr(t, err, rpc.ErrQuota)

		return func() {
			t.Helper()
			testenv.Until(t, "the same epoch is committed", func() bool {
				_, err := w.send(commit, packs...)
				if err != nil && !errors.Is(err, rpc.ErrQuota) {
					t.Fatal(err)
				}
				return err == nil
			})
		}
	}

	named := w.epoch("keep me")
	for range 6 {
		commit, packs := w.writeAt("", 0, 64<<12) // overwrite with random data, so only older points hold the old data
		if _, err := w.send(commit, packs...); err != nil {
			t.Fatal(err)
		}
	}

	least, most := w.balanced(c, w.head, 0)
	if least < 6*64<<12 || most > 2*7*64<<12 {
		t.Errorf("6 points of 256 KiB that do not compress hold from %d to %d bytes", least, most)
	}

	w.setQuota(least)
	w.balanced(c, w.head, least)
	again := refused()
	other.epoch("")

	st := w.status()
	if st.GetQuotaBytes() != least || st.GetHeldBytes() != most || other.status().GetQuotaBytes() != 0 {
		t.Errorf("status says quota %d, held %d; want %d and %d", st.GetQuotaBytes(), st.GetHeldBytes(), least, most)
	}
	if n := len(w.points()); n != 7 {
		t.Errorf("%d points at the quota, want 7", n)
	}

	w.setQuota(most + 32<<12) // admits one more epoch, which exceeds it by half
	again()
	w.balanced(c, w.head, most+32<<12)
	again = refused()

	if _, err := rpc.NewProviderClient(w.cl).DeletePoints(w.ctx(), &rpc.DeletePointsRequest{Points: []*rpc.Point{
		w.points()[1].GetPoint(), w.points()[2].GetPoint()}}); err != nil {
		t.Fatal(err)
	}

	again()

	w.setQuota(1 << 19) // less than the existing points, more than two of them
	w.balanced(c, w.head, 1<<19)
	again = refused()

	if _, err := rpc.NewPointsClient(w.cl).SetRule(w.ctx(), &rpc.SetRuleRequest{Group: w.group.UUID[:], Rule: &rpc.RetentionRule{Last: 1}}); err != nil {
		t.Fatal(err)
	}

	again()
	other.epoch("")
	w.sameEverywhere(c, w.head)
	other.sameEverywhere(c, other.head)

	if first := w.points()[0]; first.GetName() != "keep me" || ident.Seq(first.GetPoint().GetEnd()) != named.End {
		t.Errorf("the oldest point is %v, want the named one", first)
	}
}

// After a restart, a node recounts its stored size and gets the quota from its log.
func TestQuotaAfterRestart(t *testing.T) {
	c := startRealCluster(t, 1)
	w := newWriter(t, c.gateway(), 1<<20, testenv.Seed(t))
	w.mustOpen()
	w.epoch("")
	before, _ := w.balanced(c, w.epoch(""), 0)
	w.setQuota(before / 2)
	c.stop("n1")
	c.start("n1")

	after, _ := w.balanced(c, w.head, before/2)
	if after < before*9/10 || after > before*11/10 {
		t.Errorf("the group held %d bytes, and %d after a restart", before, after)
	}

	commit, packs := w.write("")
	_, err := w.send(commit, packs...)
	wantErr(t, err, rpc.ErrQuota)
	w.setQuota(0)

	if _, err := w.send(commit, packs...); err != nil {
		t.Fatal(err)
	}

	w.sameEverywhere(c, commit.Point())
}

func TestQuotaIsReplicated(t *testing.T) {
	g := startCluster(t, 3).gateway()
	g.mustOpen()

	_, err := rpc.NewPointsClient(g.cl).SetQuota(g.ctx(), &rpc.SetQuotaRequest{Group: g.group.UUID[:], Bytes: 5})
	wantErr(t, err, nil)

	testenv.Until(t, "the node that is asked tells the quota", func() bool { return g.status().GetQuotaBytes() == 5 })
	_, err = rpc.NewPointsClient(g.cl).SetQuota(g.ctx(), &rpc.SetQuotaRequest{Group: g.id[:], Bytes: 5})
	wantErr(t, err, rpc.ErrUnknown)
}
