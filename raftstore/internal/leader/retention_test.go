package leader

import (
	"fmt"
	"testing"
	"time"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/raftstore/members"
	"github.com/weirstor/weir/raftstore/meta"
	"github.com/weirstor/weir/replicate/chain"
)

const day = 24 * time.Hour

// testGroup is a group with one volume.
type testGroup struct {
	group    ident.GroupID
	volume   ident.VolumeID
	timeline ident.Timeline
	head     ident.Point
}

// next returns the commit that follows the head.
func (g *testGroup) next() *chain.Commit {
	end := g.head.End + 10
	return &chain.Commit{
		Group:    g.group,
		Timeline: g.timeline,
		Previous: g.head,
		First:    end - 9,
		End:      end,
		Volumes: []chain.VolumeState{{
			Volume:    g.volume,
			Name:      "v",
			Size:      1 << 20,
			BlockSize: 4096,
			State:     leaf.State{Lo: uint64(end)},
		}},
	}
}

// stateModel is the State of a node n1 with one group, as an earlier version left it. It runs
// without Raft.
type stateModel struct {
	t     testing.TB
	s     *meta.State
	g     *testGroup
	turns retentionScans
}

func newStateModel(t testing.TB) *stateModel {
	g := &testGroup{
		group:    ident.GroupID{UUID: ident.NewUUID()},
		volume:   ident.VolumeID{UUID: ident.NewUUID()},
		timeline: ident.Timeline{UUID: ident.NewUUID()},
	}

	m := &stateModel{t: t, s: meta.New(), g: g, turns: retentionScans{}}
	m.apply(&meta.Init{Cluster: ident.ClusterID{UUID: ident.NewUUID()}, Replicas: 1, KeepLast: members.OldKeepLast},
		&meta.SetNode{Node: meta.Node{
			Name:    "n1",
			ID:      "n1/1",
			Address: "n1:1",
		}}, &meta.OpenSession{Group: g.group, Gateway: ident.NewUUID()})

	return m
}

func (m *stateModel) apply(cmds ...meta.Command) {
	for _, cmd := range cmds {
		if r := m.s.Apply(1, meta.Encode(cmd)); r.Err != nil {
			m.t.Fatalf("%T: %v", cmd, r.Err)
		}
	}
}

func (m *stateModel) commit(at time.Time) {
	c := m.g.next()
	c.Time = at.UnixNano()
	m.apply(&meta.Commit{Group: c.Group, Term: 1, Data: c.Encode()})
	m.g.head = c.Point()
}

// round runs one round of housekeeping and returns the number of deleted points.
func (m *stateModel) round() int {
	g := m.s.Groups()[0]
	drop := m.turns.excess(m.s, g, deletesPerEntry, func(uint64) bool { return false })
	m.apply(&meta.Prune{Groups: []meta.PruneGroup{{Group: g.ID, Delete: drop, Release: g.Number}}})
	return len(drop)
}

// fill gives the group the given number of points, and a calendar rule that retains them.
func (m *stateModel) fill(points int, at time.Time) {
	m.apply(&meta.SetRule{Group: m.g.group, Rule: meta.Rule{Last: uint32(points), Daily: 7}})
	for range points {
		m.commit(at)
	}
	m.round()
}

func TestDefaultRuleReachesBackAWeek(t *testing.T) {
	m := newStateModel(t)
	m.apply(&meta.Upgrade{Level: members.Level, Default: members.DefaultRule}, &meta.AdoptDefault{Group: m.g.group})
	began := time.Date(2026, 3, 1, 0, 0, 0, 0, time.UTC)
	for age := time.Duration(0); age < 12*day; age += 10 * time.Minute {
		m.commit(began.Add(age))
		m.round()
		if reach := began.Add(age).Sub(time.Unix(0, m.s.PointsOf(m.g.group).Oldest())); age > 8*day && (reach < 7*day || reach > 8*day) {
			t.Fatalf("after %v points reach back %v", age, reach)
		}
	}
}

func TestOldDefaultGoesWhereThereIsRoom(t *testing.T) {
	for name, x := range map[string]struct {
		report members.Report
		quota  uint64
		want   int
	}{
		"room":         {members.Report{DiskBytes: 1000, FreeBytes: 400, PackBytes: 100}, 0, 1},
		"quota":        {members.Report{DiskBytes: 1000, FreeBytes: 400, PackBytes: 100}, 500, 0},
		"large store":  {members.Report{DiskBytes: 1000, FreeBytes: 400, PackBytes: 101}, 0, 0},
		"full of else": {members.Report{DiskBytes: 1000, FreeBytes: 299}, 0, 0},
		"not known":    {},
	} {
		m := newStateModel(t)
		m.apply(&meta.SetQuota{Group: m.g.group, Bytes: x.quota}, &meta.Upgrade{Level: members.Level, Default: members.DefaultRule})
		if got := len(defaultRuleUpgrades(m.s, func(string) members.Report { return x.report })); got != x.want {
			t.Errorf("%s: %d groups take the default", name, got)
		}
	}
}

func TestManyPointsAreWalkedSeldom(t *testing.T) {
	const points, rounds = 20 * scannedPerRound, 105
	m, now := newStateModel(t), time.Now()
	m.fill(points, now)

	walks, gone := 0, 0
	for range rounds {
		m.commit(now)
		n := m.round()
		walks, gone = walks+min(n, 1), gone+n
	}

	if walks*points > rounds*scannedPerRound || gone != rounds {
		t.Errorf("%d walks in %d rounds deleted %d points", walks, rounds, gone)
	}
	if m.apply(&meta.SetRule{Group: m.g.group, Rule: meta.Rule{Last: 1, Daily: 1}}); m.round()+m.round() != points-1 {
		t.Error("a new rule waits for its turn")
	}
}

// BenchmarkRetention measures an epoch with its round of housekeeping.
func BenchmarkRetention(b *testing.B) {
	for _, points := range []int{200, 10_000, 100_000} {
		b.Run(fmt.Sprint(points), func(b *testing.B) {
			m, now := newStateModel(b), time.Now()
			m.fill(points, now)
			for b.Loop() {
				m.commit(now)
				m.round()
			}
		})
	}
}

func TestLockClockCountsOnlyWhatItSaw(t *testing.T) {
	m := newStateModel(t)
	var clock lockClock
	now := time.Now()
	pass := func(d time.Duration) {
		for end := now.Add(d); now.Before(end); now = now.Add(1500 * time.Millisecond) {
			m.apply(clock.tick(m.s, now, func(ident.GroupID) uint64 { return 0 })...)
		}
	}

	m.commit(now)
	if pass(time.Hour); len(clock.tick(m.s, now.Add(time.Hour), nil)) > 0 {
		t.Error("a tick without a lock")
	}

	m.apply(&meta.SetLock{Group: m.g.group, Days: 3, Quota: 1})
	pass(5 * time.Hour)
	clock, now = lockClock{}, now.Add(100*time.Hour) // a new leader, after the cluster was down
	pass(5 * time.Hour)

	if left := m.s.PointsOf(m.g.group).LockedFor(1); left < 62*time.Hour || left > 62*time.Hour+2*tickInterval {
		t.Errorf("after 10 of 72 hours %v are left", left)
	}
}

// The points of an idle group are not scanned, but still expire once a pin or a disk releases them.
func TestIdleGroupIsNotWalked(t *testing.T) {
	m, now := newStateModel(t), time.Now()
	m.commit(now)
	pin := meta.Pin{ID: ident.NewUUID(), Point: m.g.head, Owner: "node/n1"}
	m.apply(&meta.AddPin{Pin: pin})
	m.fill(100, now)

	g := m.s.Groups()[0]
	shown := func() { m.turns.excess(m.s, g, deletesPerEntry, func(uint64) bool { return true }) }
	if allocs := testing.AllocsPerRun(10, shown); allocs > 10 {
		t.Errorf("%v allocations in a round", allocs)
	}

	m.apply(&meta.RemovePin{ID: pin.ID})
	shown()
	if gone := m.round(); gone != 1 {
		t.Errorf("%d points went, want 1", gone)
	}
}
