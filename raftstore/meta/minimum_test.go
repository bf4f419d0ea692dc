package meta

import (
	"bytes"
	"os"
	"slices"
	"testing"
	"time"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/replicate/rpc"
)

const week = 7 * 24 * time.Hour

func TestMinimumKeepsEachHourAndIsBounded(t *testing.T) {
	c, g := upgraded(t, Rule{Last: 1}), groupID(1)
	c.must(&SetMinimumRetention{Days: 10})

	var hourly []Entry
	for range 20 * 24 {
		c.commit(1)
		hourly = append(hourly, c.commit(1))
		c.tick(time.Hour, 0)
		c.must(&RecordRefusal{g, Refusal{Gateway: "gw"}})
	}

	c.must(&SetLock{Group: g}) // removing a group's own lock leaves the minimum
	c.refused(&SetMinimumRetention{Days: 9}, rpc.ErrInUse)
	c.s = restored(t, snapshotOf(t, c.s))

	if kept := c.thinned(); len(kept) != 3+7*24 || !slices.Equal(kept[3:], hourly[13*24:]) {
		t.Errorf("%d points are kept, want three daily ones and each hour of a week", len(kept))
	}

	force := &ForceDeletePoints{DeletePoints{[]ident.Point{hourly[19*24].Point}}}
	c.must(&SetLock{Group: g, Days: 1, Quota: 1})
	c.refused(force, rpc.ErrInUse)
	c.must(&SetLock{Group: g, Shorten: true})
	c.refused(&force.DeletePoints, rpc.ErrInUse)
	c.must(force)

	if c.must(&SetMinimumRetention{Shorten: true}); len(c.thinned()) != 1 || c.s.HasLock(g) {
		t.Error("points are locked without a minimum")
	}
}

// A cluster of a release before 0.9.0 has groups, but no leaf key. Once it has a value, neither the key
// nor listening brings the default.
func TestOldClusterAwaitsNoMinimum(t *testing.T) {
	c := upgraded(t, Rule{Last: 1})
	if !c.s.PredatesMinimum() {
		t.Fatal("a used cluster without a leaf key counts as new")
	}

	c.must(&SetMinimumRetention{})
	if c.s.PredatesMinimum() || c.s.AwaitsMinimum(true) {
		t.Error("the choice is not stored")
	}
}

func TestMinimumLocksThePastDays(t *testing.T) {
	c := upgraded(t, Rule{Last: 1})
	var daily []Entry
	for day := range 12 {
		at := noon.AddDate(0, 0, day)
		c.dated(at, at)
		daily = append(daily, c.dated(at, at))
	}
	if c.must(&SetMinimumRetention{Days: 7}); !slices.Equal(c.thinned(), daily[4:]) {
		t.Errorf("points %v are locked", c.s.PointsOf(groupID(1)).Locked())
	}
}

func TestWhichRulesUndercutTheMinimum(t *testing.T) {
	c := upgraded(t, Rule{Last: 24})
	c.must(&SetMinimumRetention{Days: 7})

	for rule, want := range map[Rule]bool{
		{}:                                false,
		{Last: 48}:                        false,
		{Last: 1, Daily: 7}:               false,
		{Last: 12, Hourly: 48, Weekly: 4}: false,
		{Last: 1}:                         true,
		{Last: 1, Daily: 6}:               true,
		{Last: 1, Yearly: 1}:              true,
	} {
		if got := c.s.Undercuts(groupID(1), rule); got != want {
			t.Errorf("%+v: %v", rule, got)
		}
	}
}

func TestRefusalKeepsTheLastGoodState(t *testing.T) {
	c, g := upgraded(t, Rule{Last: 1}), groupID(1)
	c.must(&SetMinimumRetention{Days: 7})
	c.dated(noon, noon)
	good := c.dated(noon, noon)

	for range 100 {
		c.dated(noon.Add(time.Minute), noon.Add(time.Minute))
	}

	c.must(&RecordRefusal{g, Refusal{"gw", "purge the group", 5}})
	c.tick(week-time.Hour, 0)
	if _, reported := c.s.PointsOf(g).Refusal(); reported || !slices.Contains(c.thinned(), good) {
		t.Errorf("still reported: %v; locked: %v", reported, c.s.PointsOf(g).Locked())
	}
}

// TestStoredMinimum reads a snapshot of level 11, and recovers a cluster from it and from an older
// manifest.
func TestStoredMinimum(t *testing.T) {
	b, err := os.ReadFile("testdata/minimum.snapshot")
	if err != nil {
		t.Fatal(err)
	}

	c, g := &cluster{t: t, s: restored(t, b)}, groupID(1)
	if r, _ := c.s.PointsOf(g).Refusal(); r != (Refusal{"gw", "purge the group", 5}) || !bytes.Equal(snapshotOf(t, c.s), b) {
		t.Errorf("the snapshot has changed; its refusal is %+v", r)
	}

	manifest, err := c.s.ExtractGroup(g)
	if err != nil {
		t.Fatal(err)
	}

	c.must(&SetMinimumRetention{Days: 14})

	for want, saved := range map[time.Duration][]*State{week: nil, 2 * week: {c.s.GroupMetadata()}} {
		in := RecoveryInput{
			Manifests: []*State{restored(t, snapshotOf(t, manifest))},
			Saved:     saved,
			Points:    []SurvivingPoint{{g, 1, c.s.PointsOf(g).Head().Data}},
		}
		if s, err := in.State(); err != nil || s.PointsOf(g).LockedFor(1) != want {
			t.Errorf("the recovered point is not locked for %v: %v", want, err)
		}
	}
}

func TestNewLockTakesTheHeadBesideTheMinimum(t *testing.T) {
	c, g := upgraded(t, Rule{Last: 1}), groupID(1)
	c.must(&SetMinimumRetention{Days: 7})
	first := c.commit(1)
	c.tick(20*time.Minute, 0)
	head := c.commit(1)

	c.must(&SetLock{Group: g, Days: 30, Quota: 1})
	c.must(c.s.TickToLockHead(g))

	points := c.s.PointsOf(g)
	if points.LockedFor(head.Number) != week || points.LockedFor(first.Number) != 30*24*time.Hour-time.Hour {
		t.Errorf("the head is locked for %v, and the first point for %v", points.LockedFor(head.Number), points.LockedFor(first.Number))
	}
	if tick := c.s.TickToLockHead(g); tick != nil {
		t.Errorf("the clock advances again: %+v", tick)
	}
}
