package meta

import (
	"bytes"
	"slices"
	"testing"
	"time"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/replicate/rpc"
)

// upgraded returns a cluster whose group 1 has the retention rule r.
func upgraded(t testing.TB, r Rule) *cluster {
	c := newCluster(t, 1)
	c.must(&Upgrade{Level: 5, Default: r})
	c.open(1, 1)
	return c
}

// thinned deletes what the rule of group 1 does not keep, and returns the rest.
func (c *cluster) thinned() []Entry {
	g := groupID(1)
	c.must(&Prune{[]PruneGroup{{
		Group:   g,
		Delete:  c.s.Excess(g, MaxListItems, inUseNever),
		Release: c.s.groups[g].numbers,
	}}})
	kept := c.s.PointsOf(g).List(0)
	return kept
}

func (c *cluster) tick(d time.Duration, held uint64) {
	c.must(&Tick{Seconds: uint32(d.Seconds()), Groups: []TickGroup{{groupID(1), held}}})
}

func TestLockedPointStaysForItsTime(t *testing.T) {
	c, g := upgraded(t, Rule{Last: 1}), groupID(1)
	first := c.commit(1)
	c.refused(&SetLock{Group: g, Days: 7}, rpc.ErrBadRequest)
	c.refused(&SetLock{Group: g, Days: MaxLockDays + 1, Quota: 1}, rpc.ErrBadRequest)
	c.must(&SetLock{Group: g, Days: 7, Quota: 1})
	c.refused(&SetLock{Group: g, Days: 6, Quota: 1}, rpc.ErrInUse)
	c.refused(&SetQuota{Group: g}, rpc.ErrInUse)

	for step := range 2 * 24 * 10 {
		c.commit(1)
		if step < 2*24*7 {
			c.refused(&DeletePoints{[]ident.Point{first.Point}}, rpc.ErrInUse)
			c.must(&Prune{[]PruneGroup{{Group: g, Delete: []uint64{first.Number}}}})
		}
		kept := c.thinned()
		if there := kept[0].Point == first.Point; there != (step < 2*24*7) || len(kept) > 48+7+1 {
			t.Fatalf("after %d half hours: %d points, the first one among them: %v", step, len(kept), there)
		}
		c.tick(30*time.Minute, uint64(step+1)*1000)
		c.s = restored(t, snapshotOf(t, c.s))
	}

	if n := len(c.s.PointsOf(g).Locked()); n != 48+5 {
		t.Errorf("%d points are locked, want those of 48 hours and 5 days before", n)
	}
	if perDay, ok := c.s.PointsOf(g).Growth(480_000); !ok || perDay != 48_000 {
		t.Errorf("grows by %d a day (%v), want 48000", perDay, ok)
	}

	c.must(&SetLock{Group: g, Shorten: true})
	if kept := c.thinned(); len(kept) != 1 {
		t.Errorf("%d points without the lock", len(kept))
	}
}

func TestLockOfAnIdleGroupDoesNotRunOut(t *testing.T) {
	c, g := upgraded(t, Rule{Last: 1}), groupID(1)
	c.must(&SetLock{Group: g, Days: 3, Quota: 1})
	partial := c.next(1)
	partial.Volumes[0].Partial = true
	c.must(c.command(partial))
	c.tick(time.Minute, 0)
	head := c.commit(1)
	c.tick(time.Minute, 0)

	if got := c.s.PointsOf(g).Locked(); !slices.Equal(got, []uint64{head.Number}) {
		t.Errorf("locked are %v, want the first complete point", got)
	}

	for range 24 * 10 {
		c.tick(time.Hour, 0)
	}

	if left := c.s.PointsOf(g).LockedFor(head.Number); left != 72*time.Hour {
		t.Errorf("the head is locked for %v", left)
	}
}

func TestRemnantKeepsLockPinsAndTimes(t *testing.T) {
	c, g := upgraded(t, Rule{Last: 1, Minutely: 2, Hourly: 5}), groupID(1)
	c.must(&AddPin{Pin{ID: id(7), Point: c.dated(noon, noon).Point, Owner: "gateway/gw"}})
	locked := c.dated(noon, noon)
	c.must(&SetLock{Group: g, Days: 7, Quota: 99})
	c.tick(30*time.Minute, 0)

	for i := range 20 {
		c.dated(noon.AddDate(1, 0, 0), noon.Add(time.Duration(i)*time.Hour))
		c.thinned()
	}

	want := c.thinned()
	only, err := c.s.ExtractGroup(g)
	if err != nil {
		t.Fatal(err)
	}

	before := snapshotOf(t, c.s.GroupMetadata())
	if c.tick(time.Minute, 0); !bytes.Equal(before, snapshotOf(t, c.s.GroupMetadata())) {
		t.Error("a minute has changed the notes")
	}

	for name, r := range map[string]RecoveryInput{
		"bucket": {Manifests: []*State{restored(t, snapshotOf(t, only))}},
		"notes":  {Saved: []*State{restored(t, before)}},
		"raft":   {Saved: []*State{c.s}},
	} {
		for _, e := range want {
			r.Points = append(r.Points, SurvivingPoint{g, e.Number, e.Data})
		}

		s, err := r.State()
		if err != nil {
			t.Fatal(err)
		}

		got := (&cluster{t: t, s: s}).thinned()
		if !slices.EqualFunc(got, want, func(a, b Entry) bool { return a.Point == b.Point && within(a.Time, b.Time, 1000) }) {
			t.Errorf("from %s: %d points of %d, or other times", name, len(got), len(want))
		}
		if left := s.PointsOf(g).LockedFor(locked.Number); left != 7*24*time.Hour || s.QuotaOf(g) != 99 || s.RuleOf(g) != c.s.RuleOf(g) || s.DefaultRule() != c.s.DefaultRule() {
			t.Errorf("from %s: locked for %v, quota %d, rule %+v, default %+v", name, left, s.QuotaOf(g), s.RuleOf(g), s.DefaultRule())
		}
	}
}

func TestLockedPointIsNotHidden(t *testing.T) {
	c, g := upgraded(t, Rule{Last: 9}), groupID(1)
	locked := c.commit(1)
	c.must(&SetLock{Group: g, Days: 7, Quota: 1})

	finds := func(called string, want Entry) {
		t.Helper()
		if e, err := c.s.PointsOf(g).FindByLabel(called); err != nil || e.Point != want.Point {
			t.Errorf("%s is point %d (%v), want %d", called, e.Number, err, want.Number)
		}
	}

	c.must(&NamePoint{Point: c.commit(1).Point, Name: "10"})
	finds("10", locked)
	again := c.next(1)
	again.Timeline, again.First, again.End = ident.Timeline{UUID: id(77)}, 1, 10
	newest := c.must(c.command(again)).Point
	c.tick(time.Hour, 0) // locks that one too
	finds("10", locked)
	finds("010", newest)
}
