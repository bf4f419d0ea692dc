package raftstore

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/raftstore/consensus"
	"github.com/weirstor/weir/raftstore/internal/store"
	"github.com/weirstor/weir/raftstore/meta"
	"github.com/weirstor/weir/raftstore/replica"
	"github.com/weirstor/weir/raftstore/rights"
	"github.com/weirstor/weir/replicate/rpc"
	"github.com/weirstor/weir/tests/testenv"
)

func (g *testGateway) keepLast(n uint32) {
	g.t.Helper()
	if _, err := rpc.NewProviderClient(g.cl).SetRetention(g.ctx(), &rpc.SetRetentionRequest{Group: g.group.UUID[:], KeepLast: n}); err != nil {
		g.t.Fatal(err)
	}
}

// thinned waits until a group has the given number of points, and no wire packs.
func (c *testCluster) thinned(group ident.GroupID, points int) {
	c.t.Helper()
	testenv.Until(c.t, "points are deleted and packs released", func() bool {
		g, _ := consensus.Try(c.nodes[c.leader()].raft, func(s *meta.State) (meta.Group, error) { return s.Group(group) })
		return g.Released == g.Number && g.Points == points
	})
}

// TestNodeGetsAllKeptPoints starts an empty node when some points are deleted, some have no wire
// packs, and the newest still has them.
//
//weir:extra
func TestNodeGetsAllKeptPoints(t *testing.T) {
	t.Parallel()
	for _, tc := range []struct{ joins, snapshot bool }{{false, false}, {false, true}, {true, false}, {true, true}} {
		t.Run(fmt.Sprintf("%+v", tc), func(t *testing.T) {
			t.Parallel()
			c := startRealCluster(t, map[bool]int{true: 2, false: 3}[tc.joins])
			w := newWriter(t, c.gateway(), 1<<20, testenv.Seed(t))
			w.mustOpen()
			w.keepLast(3)

			want := map[ident.Point][]byte{}
			for _, name := range []string{"", "", "named", "", "", "", "", ""} {
				p := w.epoch(name)
				want[p] = bytes.Clone(w.now)
			}

			c.thinned(w.group, 4)
			for _, n := range c.nodes {
				if tc.snapshot {
					if err := n.raft.Core().Snapshot().Error(); err != nil {
						t.Fatal(err)
					}
				}
			}

			if !tc.joins {
				c.stop("n3")
				if err := os.RemoveAll(filepath.Join(c.dir, "n3", "replica")); err != nil {
					t.Fatal(err)
				}
			}

			head := w.epoch("")
			want[head] = bytes.Clone(w.now)
			n := c.start("n3")
			w.sameEverywhere(c, head)
			c.thinned(w.group, 4)

			for _, e := range consensus.View(c.nodes[c.leader()].raft, func(s *meta.State) []meta.Entry { return s.PointsOf(w.group).List(0) }) {
				r, err := n.store.Copies.Point(e.Point)
				got := make([]byte, len(w.now))
				if err == nil {
					err = r.ReadAt(w.volume, got, 0)
				}
				if err != nil || !bytes.Equal(got, want[e.Point]) {
					t.Errorf("point %d %q is not at the node as it was: %v", e.Number, e.Name, err)
				}
			}
		})
	}
}

// lacking is a node's content store that reports lack as the missing points of every group.
type lacking struct {
	store.Copies
	lack atomic.Pointer[replica.MissingPoints]
}

func (l *lacking) MissingPoints(ident.GroupID) replica.MissingPoints { return *l.lack.Load() }

// startLacking starts a node that reports the given gaps.
func (c *testCluster) startLacking(name string, gaps ...replica.Gap) *lacking {
	c.t.Helper()
	opt, content := c.options(name), &lacking{}
	content.lack.Store(&replica.MissingPoints{Gaps: gaps})
	opt.copies = func(n *Node) (_ store.Copies, err error) {
		content.Copies, err = c.openFakeCopies(n)
		return content, err
	}
	if err := c.openWith(name, opt).WaitReady(c.t.Context()); err != nil {
		c.t.Fatal(err)
	}
	return content
}

// Retention keeps a point until the node that is copying it has finished.
func TestPointThatIsCopiedStays(t *testing.T) {
	t.Parallel()
	c := startCluster(t, 2)
	copier := c.startLacking("n3")
	g := c.gateway()
	g.mustOpen()
	copier.lack.Store(&replica.MissingPoints{Needs: []uint64{2}})

	for range 4 {
		g.commit("")
	}

	testenv.Until(t, "the leader has heard of it", func() bool { return c.nodes[c.leader()].members.Reports.PointInUse(g.group, 2) })
	g.keepLast(1)
	c.thinned(g.group, 2)
	copier.lack.Store(&replica.MissingPoints{})
	c.thinned(g.group, 1)
}

// shortfalls returns the nodes' missing points as the status reports them.
func shortfalls(t *testing.T, cl *rpc.Client) (out []string) {
	t.Helper()
	st, err := rpc.NewProviderClient(cl).Status(t.Context(), &rpc.StatusRequest{})
	if err != nil {
		t.Fatal(err)
	}

	for _, n := range st.GetNodes() {
		for _, f := range n.GetShortfalls() {
			out = append(out, fmt.Sprintf("%s: behind %d, passed %d, lost %d from %s", n.GetName(), f.GetBehind(), f.GetPassed(), f.GetLost(), f.GetOldestLost()))
		}
	}

	slices.Sort(out)
	return out
}

// The status reports points that nodes have skipped, and the only node with a copy of a point
// cannot be removed.
//
//weir:race
func TestGapsAreToldAndGuarded(t *testing.T) {
	t.Parallel()
	c := newTestCluster(t)
	c.startLacking("n1").lack.Store(&replica.MissingPoints{Gaps: []replica.Gap{{First: 1, Last: 3}}, Behind: 7})
	c.startLacking("n2", replica.Gap{First: 1, Last: 2})
	c.startLacking("n3", replica.Gap{First: 1, Last: 1})
	g := c.gateway()
	g.mustOpen()

	for _, name := range []string{"lost", "rare", "", ""} {
		g.commit(name)
	}

	c.balanced()
	calls := rpc.NewProviderClient(c.operator())
	want := []string{"n1: behind 7, passed 2, lost 1 from lost", "n2: behind 0, passed 1, lost 1 from lost", "n3: behind 0, passed 0, lost 1 from lost"}
	testenv.Until(t, fmt.Sprintf("the status says %q", want), func() bool { return slices.Equal(shortfalls(t, g.cl), want) })

	if got := shortfalls(t, c.clientAs(c.ca.Issue(rights.Gateway, "stranger"))); len(got) > 0 {
		t.Errorf("another gateway is told %q", got)
	}

	_, err := calls.Remove(t.Context(), &rpc.RemoveRequest{Name: "n3"})
	wantErr(t, err, rpc.ErrInUse)
	if _, err = calls.Remove(t.Context(), &rpc.RemoveRequest{Name: "n2"}); err != nil {
		t.Errorf("a node that has nothing alone: %v", err)
	}
}

// TestOnlyCopyOfAnOldPointStays: neither a new node nor the autopilot takes a group from the only
// node that has its first point.
func TestOnlyCopyOfAnOldPointStays(t *testing.T) {
	t.Parallel()
	c, first := newTestCluster(t), replica.Gap{First: 1, Last: 1}
	c.startLacking("n1", first)
	c.startLacking("n2", first)
	c.start("n3")

	for range 16 {
		g := c.gateway()
		g.mustOpen()
		g.commit("")
		g.commit("")
	}

	c.startLacking("n4", first)

	leader := c.nodes[c.leader()]
	testenv.Until(t, "all else has moved", func() bool {
		return consensus.View(leader.raft, func(s *meta.State) bool {
			return !slices.ContainsFunc(s.Groups(), func(g meta.Group) bool {
				r := s.SurplusRemoval(g.ID)
				return len(g.Joining) > 0 || r != nil && slices.Contains(r.After, "n3")
			})
		})
	})

	for g, replicas := range c.placement() {
		if !slices.Contains(replicas, "n3") {
			t.Errorf("group %s is on %v", g, replicas)
		}
	}

	set := &rpc.AutopilotSettings{Cleanup: true, Grace: int64(meta.GraceMin)}
	if _, err := c.operatorCalls().Autopilot(t.Context(), &rpc.AutopilotRequest{Set: set}); err != nil {
		t.Fatal(err)
	}

	id := c.nodes["n3"].ID()
	c.stop("n3")
	delete(c.addrs, "n3")
	leader = c.nodes[c.leader()]
	testenv.Until(t, "the leader notices", func() bool { return leader.members.Reports.IsUnreachable(id) })

	removed := func() bool {
		_, known := consensus.Try(leader.raft, func(s *meta.State) (meta.Node, bool) { return s.Members.Named("n3") })
		return !known
	}

	c.ahead.Add(int64(time.Hour))
	if err := leader.members.Membership.CleanUp(); err != nil || removed() {
		t.Fatalf("the autopilot removes the node: %v", err)
	}

	for _, n := range c.nodes {
		if l, ok := n.store.Copies.(*lacking); ok {
			l.lack.Store(&replica.MissingPoints{})
		}
	}

	testenv.Until(t, "the node is removed once others have all", removed)
}

// A node that has no gap only because it has not reached a point yet does not count as a copy of
// that point.
func TestNodeThatIsBehindHasNoOldPoint(t *testing.T) {
	t.Parallel()
	c, contents := startStalling(t, 2)
	c.startLacking("n3", replica.Gap{First: 2, Last: 2})
	g := c.gateway()
	g.mustOpen()
	g.commit("")
	c.thinned(g.group, 1)
	contents["n2"].stop(true)
	g.commit("")
	g.commit("")

	leader := c.nodes[c.leader()]
	stranded := func() int {
		leader.members.Reports.Collect(t.Context())
		return consensus.View(leader.raft, func(s *meta.State) int {
			return leader.members.Reports.CountUnavailable(s, s.Groups()[0], []string{"n2", "n3"})
		})
	}

	testenv.Until(t, "the second point counts as being on n1 alone", func() bool { return stranded() == 1 })
	contents["n2"].stop(false)
	testenv.Until(t, "n2 has it too", func() bool { return stranded() == 0 })
}

// A point counts as stored nowhere only when every other replica has said so.
func TestNowhereTakesAllAnswers(t *testing.T) {
	t.Parallel()
	c := startRealCluster(t, 3)
	w := newWriter(t, c.gateway(), 1<<20, testenv.Seed(t))
	w.mustOpen()
	unknown := w.epoch("")
	w.sameEverywhere(c, unknown)
	unknown.End++

	ask := func() error {
		_, err := c.nodes["n1"].remote.Extents(t.Context(), unknown, w.volume, 0, 1)
		return err
	}

	wantErr(t, ask(), replica.ErrNoReplica)
	c.stop("n3")
	if err := ask(); err == nil || errors.Is(err, replica.ErrNoReplica) {
		t.Errorf("with a replica that does not answer: %v", err)
	}
}

// A peer lists the changes between points. No other test would notice a failure, because copying
// then compares everything and succeeds.
func TestPeerListsChanges(t *testing.T) {
	t.Parallel()
	c := startRealCluster(t, 2)
	w := newWriter(t, c.gateway(), 1<<20, testenv.Seed(t))
	w.mustOpen()
	first := w.epoch("")
	before := bytes.Clone(w.now)
	w.epoch("")
	last := w.epoch("")
	w.sameEverywhere(c, last)
	c.balanced()

	size := int64(len(w.now))
	x, err := c.nodes["n1"].remote.Changes(t.Context(), last, first, w.volume, 0, size)
	if err != nil || x.End != size || x.Omitted != 0 {
		t.Fatalf("%+v, %v", x, err)
	}

	for off := int64(0); off < size; off += leaf.BlockSize {
		listed := slices.ContainsFunc(x.Changes, func(c replica.Change) bool { return c.Off <= off && off < c.Off+c.Len })
		if differs := !bytes.Equal(before[off:off+leaf.BlockSize], w.now[off:off+leaf.BlockSize]); listed != differs {
			t.Fatalf("block at %d differs: %v, is listed: %v", off, differs, listed)
		}
	}
}
