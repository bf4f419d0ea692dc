package raftstore

import (
	"bytes"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/raftstore/consensus"
	"github.com/weirstor/weir/raftstore/meta"
	"github.com/weirstor/weir/replicate/rpc"
	"github.com/weirstor/weir/tests/testenv"
)

// moment is a point of a test's writer, which retention may have deleted.
type moment struct {
	info    *rpc.PointInfo
	point   ident.Point
	content []byte
}

// moments commits count points.
func (w *writer) moments(count int) (all []moment) {
	for range count {
		p := w.epoch("")
		points := w.points()
		all = append(all, moment{points[len(points)-1], p, bytes.Clone(w.now)})
	}
	return all
}

func (w *writer) setRule(rule *rpc.RetentionRule) {
	w.t.Helper()
	_, err := rpc.NewPointsClient(w.cl).SetRule(w.ctx(), &rpc.SetRuleRequest{Group: w.group.UUID[:], Rule: rule})
	wantErr(w.t, err, nil)
}

// assembleAt returns the point that the cluster assembles for the time of m, or nil.
func (w *writer) assembleAt(m moment) *rpc.PointInfo {
	w.t.Helper()
	for {
		r, err := rpc.NewJournalClient(w.cl).AssemblePoint(w.ctx(), &rpc.JournalRequest{Group: w.group.UUID[:], Time: m.info.GetTime()})
		wantErr(w.t, err, nil)
		if r.GetPoint() == nil || r.GetAssembled() != nil {
			return r.GetAssembled()
		}
	}
}

// storedBy waits until a node has the point of m itself, and compares its content.
func (w *writer) storedBy(n *Node, m moment) {
	w.t.Helper()
	got := make([]byte, len(m.content))
	testenv.Eventually(w.t, n.Name()+" stores the point", func() error {
		r, err := n.store.Copies.Point(m.point)
		if err != nil {
			return err
		}
		return r.ReadAt(w.volume, got, 0)
	})

	if !bytes.Equal(got, m.content) {
		w.t.Fatalf("%s has other content at point %d", n.Name(), m.info.GetNumber())
	}
}

func (c *testCluster) awaitLevel(level uint32) {
	testenv.Until(c.t, "the level is enabled", func() bool { return consensus.View(c.nodes[c.leader()].raft, (*meta.State).Level) == level })
}

// In a cluster of three, a second is assembled while a node is down. It becomes an ordinary point,
// which that node gets from a peer because it has lost its journal. A deleted point does not
// return, although that node has missed the deletion (guarantee G42).
//
//weir:race
func TestJournalOfThreeNodes(t *testing.T) {
	c := startRealCluster(t, 3)
	c.awaitLevel(meta.LevelJournal)
	w := newWriter(t, c.gateway(), 1<<20, testenv.Seed(t))
	w.mustOpen()
	all := w.moments(8)
	w.sameEverywhere(c, w.head)
	away := c.follower()
	c.stop(away)
	_, err := rpc.NewProviderClient(w.cl).DeletePoints(w.ctx(), &rpc.DeletePointsRequest{Points: []*rpc.Point{all[5].info.GetPoint()}})
	wantErr(t, err, nil)
	w.setRule(&rpc.RetentionRule{Last: 1, JournalSeconds: 3600})
	testenv.Until(t, "retention has deleted the points", func() bool { return len(w.points()) == 1 })

	if got := w.assembleAt(all[5]); got.GetNumber() != all[4].info.GetNumber() {
		t.Fatalf("the time of the deleted point gives %v", got)
	}

	got := w.assembleAt(all[2])
	if got.GetNumber() != all[2].info.GetNumber() || got.GetTime() != all[2].info.GetTime() {
		t.Fatalf("assembled %v, want %v", got, all[2].info)
	}

	_, err = rpc.NewProviderClient(w.cl).NamePoint(w.ctx(), &rpc.NamePointRequest{Point: got.GetPoint(), Name: "before"})
	wantErr(t, err, nil)

	wantErr(t, os.RemoveAll(filepath.Join(c.dir, away, "replica", "journal")), nil)
	c.start(away)
	w.moments(2)
	testenv.Until(t, "retention has kept only the head and the assembled points", func() bool { return len(w.points()) == 3 })

	for _, n := range c.nodes {
		w.storedBy(n, all[2])
		w.storedBy(n, all[4])
	}
}

// Retention spares the stored point that a time has just selected, and the search says so if that
// point is already gone.
func TestSelectedPointOutlastsRetention(t *testing.T) {
	c := startRealCluster(t, 1)
	w := newWriter(t, c.gateway(), 1<<20, testenv.Seed(t))
	w.mustOpen()
	all := w.moments(4)

	selectPoint := func(m moment) error {
		request := &rpc.JournalRequest{Group: w.group.UUID[:], Time: m.info.GetTime(), Above: m.info.GetNumber()}
		_, err := rpc.NewJournalClient(w.cl).FindInJournal(w.ctx(), request)
		return err
	}

	wantErr(t, selectPoint(all[1]), nil)
	w.setRule(&rpc.RetentionRule{Last: 1})
	testenv.Until(t, "retention has deleted the other points", func() bool {
		wantErr(t, selectPoint(all[1]), nil)
		return len(w.points()) == 2
	})

	wantErr(t, selectPoint(all[2]), rpc.ErrUnknown)
}

// The default rule has a journal. A gateway cannot shorten the journal within the minimum retention.
func TestDefaultJournal(t *testing.T) {
	c := startRealCluster(t, 1)
	c.awaitLevel(meta.LevelJournal)
	n := c.nodes["n1"]
	w := newWriter(t, c.gateway(), 1<<20, testenv.Seed(t))
	w.mustOpen()
	all := w.moments(3)

	kept := func() *rpc.Kept {
		st, err := rpc.NewProviderClient(w.cl).Status(w.ctx(), &rpc.StatusRequest{})
		wantErr(t, err, nil)
		return st.GetGroups()[slices.IndexFunc(st.GetGroups(), func(g *rpc.GroupStatus) bool { return bytes.Equal(g.GetGroup(), w.group.UUID[:]) })].GetKept()
	}

	testenv.Until(t, "the status has the journal", func() bool { return kept().GetJournalSince() == all[1].info.GetTime() })
	if level := consensus.View(n.raft, (*meta.State).Level); level < meta.LevelJournal || kept().GetRule().GetJournalSeconds() != 24*3600 {
		t.Errorf("level %d, rule %v", level, kept().GetRule())
	}

	wantErr(t, c.ask(c.clientAs(n.opt.TLS), "Points/SetMinimumRetention", &rpc.SetMinimumRetentionRequest{Days: 7}), nil)
	w.setRule(&rpc.RetentionRule{Last: 1, Daily: 30})
	if rule := kept().GetRule(); rule.GetDaily() != 30 || rule.GetJournalSeconds() != 24*3600 {
		t.Errorf("the gateway has set the rule %v", rule)
	}

	request := &rpc.SetRuleRequest{Group: w.group.UUID[:], Rule: &rpc.RetentionRule{Last: 1, Daily: 30}}
	wantErr(t, c.ask(c.clientAs(n.opt.TLS), "Points/SetRule", request), nil)
	if rule := kept().GetRule(); rule.GetJournalSeconds() != 0 {
		t.Errorf("a node has set the rule %v", rule)
	}

	request.Rule.JournalSeconds = 31 * 24 * 3600
	wantErr(t, c.ask(c.clientAs(n.opt.TLS), "Points/SetRule", request), rpc.ErrBadRequest)
}

// The end of a search deletes only the points that it has assembled and that nobody else uses
// (guarantee G44).
func TestEndSearchSparesThePointsOfOthers(t *testing.T) {
	c := startRealCluster(t, 1)
	c.awaitLevel(meta.LevelJournal)
	w := newWriter(t, c.gateway(), 1<<20, testenv.Seed(t))
	w.mustOpen()
	all := w.moments(9)
	w.sameEverywhere(c, w.head)
	w.setRule(&rpc.RetentionRule{Last: 1, JournalSeconds: 3600})
	testenv.Until(t, "retention has deleted the points", func() bool { return len(w.points()) == 1 })

	journal := rpc.NewJournalClient(w.cl)
	request := func(m moment, search string) *rpc.JournalRequest {
		return &rpc.JournalRequest{Group: w.group.UUID[:], Time: m.info.GetTime(), Search: []byte(search)}
	}
	probe := func(m moment, search string) {
		testenv.Until(t, "the point is assembled", func() bool {
			reply, err := journal.AssemblePoint(w.ctx(), request(m, search))
			wantErr(t, err, nil)
			return reply.GetAssembled().GetNumber() == m.info.GetNumber()
		})
	}
	endSearch := func(search string, remaining ...moment) {
		t.Helper()
		_, err := journal.EndSearch(w.ctx(), request(all[0], search))
		wantErr(t, err, nil)

		same := func(p *rpc.PointInfo, m moment) bool { return p.GetNumber() == m.info.GetNumber() }
		if got := w.points(); !slices.EqualFunc(got, remaining, same) {
			t.Fatalf("after the search %q, %d points remain, want %d: %v", search, len(got), len(remaining), got)
		}
	}

	earlier, unused, selected, assembled, named, pinned, shared, head := all[1], all[2], all[3], all[4], all[5], all[6], all[7], all[8]
	w.assembleAt(earlier)
	for _, m := range all[1:8] {
		probe(m, "first")
	}

	selection := request(selected, "")
	selection.Above = selected.info.GetNumber()
	_, err := journal.FindInJournal(w.ctx(), selection)
	wantErr(t, err, nil)

	_, err = rpc.NewProviderClient(w.cl).NamePoint(w.ctx(), &rpc.NamePointRequest{Point: named.info.GetPoint(), Name: "kept"})
	wantErr(t, err, nil)

	pin := ident.NewUUID()
	_, err = rpc.NewPointsClient(w.cl).AddPin(w.ctx(), &rpc.AddPinRequest{Pin: &rpc.Pin{Id: pin[:], Point: pinned.info.GetPoint()}})
	wantErr(t, err, nil)

	w.assembleAt(assembled)
	probe(shared, "second")
	endSearch("first", earlier, selected, assembled, named, pinned, shared, head)
	endSearch("second", earlier, selected, assembled, named, pinned, head)

	// The journal still has the deleted points.
	probe(unused, "third")
	w.storedBy(c.nodes[c.leader()], unused)
}
