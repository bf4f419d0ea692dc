package meta

import (
	"slices"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/weirstor/weir/replicate/rpc"
)

var noon = time.Date(2026, 3, 1, 12, 0, 0, 0, time.UTC)

// dated commits a point of group 1 as a leader would whose clock reads now.
func (c *cluster) dated(sealed, now time.Time) Entry {
	rc := c.next(1)
	rc.Time = sealed.UnixNano()
	return c.must(&ShiftedCommit{*c.command(rc), c.s.ShiftFor(rc.Group, rc.Time, 0, now.UnixNano())}).Point
}

// Whatever times a gateway claims around the end of an hour, the hourly points of earlier hours are
// kept.
func TestGatewayMakesNoHours(t *testing.T) {
	rapid.Check(t, func(rt *rapid.T) {
		c := upgraded(t, Rule{Last: 1, Hourly: 7})
		var want []Entry
		for i := range 5 {
			at := noon.Add(time.Duration(i-6) * time.Hour)
			want = append(want, c.dated(at, at))
		}

		now := noon.Add(-3 * time.Second)
		last := c.dated(now, now)
		for range 40 {
			now = now.Add(100 * time.Millisecond)
			unit := rapid.SampledFrom([]time.Duration{100 * time.Millisecond, time.Hour, 1 << 57}).Draw(rt, "unit")
			e := c.dated(now.Add(unit*time.Duration(rapid.IntRange(-60, 60).Draw(rt, "off"))), now)
			if e.Time <= last.Time || e.Time > now.Add(3*time.Second).UnixNano() {
				rt.Fatalf("at %v a point of %v follows one of %v", now, time.Unix(0, e.Time), time.Unix(0, last.Time))
			}
			if last = e; !slices.Equal(c.thinned()[:5], want) {
				rt.Fatal("the point of an hour is gone")
			}
		}

		if g := c.s.groups[groupID(1)]; len(g.shifts) > 2*g.tree.Len()+1 {
			rt.Fatalf("%d shifts for %d points", len(g.shifts), g.tree.Len())
		}
	})
}

func TestTimeOfAPoint(t *testing.T) {
	const h = time.Hour
	for name, x := range map[string]struct{ sealed, sent, now, want time.Duration }{ // offsets from the head's time
		"sent late":                {h, 5 * h, 5 * h, h},
		"gateway behind":           {2 * h, 2 * h, 5 * h, 5 * h},
		"gateway a bit behind":     {h, h, h + 3*time.Second, h + 3*time.Second},
		"within the tolerance":     {h, h, h + time.Second, h},
		"gateway ahead, sent late": {11 * h, 15 * h, 5 * h, h},
		"set right before sending": {11 * h, 5 * h, 5 * h, 5 * h},
		"new leader a bit behind":  {0, 0, -10 * time.Second, 0},
		"both were ahead":          {-9 * h, -9 * h, -9 * h, -9 * h},
	} {
		c := upgraded(t, Rule{})
		c.dated(noon, noon)
		at := func(d time.Duration) int64 { return noon.Add(d).UnixNano() }
		if got := x.sealed + time.Duration(c.s.ShiftFor(groupID(1), at(x.sealed), at(x.sent), at(x.now))); got != x.want {
			t.Errorf("%s: %v after the head, want %v", name, got, x.want)
		}
	}
}

func TestLeadersClockGoesBack(t *testing.T) {
	c := upgraded(t, Rule{Last: 1, Hourly: 24})
	for i := range 10 {
		at := noon.Add(time.Duration(i%5) * time.Hour)
		if e := c.dated(at, at); e.Time != at.UnixNano() {
			t.Errorf("point of %v at %v", time.Unix(0, e.Time), at)
		}
	}
	if kept := c.thinned(); len(kept) != 10 {
		t.Errorf("%d points of 10 hours", len(kept))
	}
}

func TestUpgradeLeavesChosenRules(t *testing.T) {
	c, week := newCluster(t, 1), Rule{Last: 60, Minutely: 60, Daily: 9}
	for g := range byte(3) {
		c.open(g+1, 1)
	}

	c.must(&SetRule{groupID(2), Rule{Last: 24, Daily: 1}})
	c.must(&Upgrade{Level: 5, Default: week})
	c.must(&SetRetention{groupID(3), 24})
	c.must(&Upgrade{Level: 5, Default: week})
	c.s = restored(t, snapshotOf(t, c.s))
	c.open(4, 1)
	c.must(&AdoptDefault{groupID(1)})

	for g, want := range map[byte]Rule{1: week, 2: {Last: 24, Daily: 1}, 3: {Last: 24}, 4: week} {
		c.refused(&AdoptDefault{groupID(g)}, rpc.ErrExists)
		if got := c.s.RuleOf(groupID(g)); got != want {
			t.Errorf("group %d keeps %+v, want %+v", g, got, want)
		}
	}
}

func FuzzFirstWrite(f *testing.F) {
	f.Add(FirstWrite{NotBefore: 1, NotAfter: 2}.Encode())
	f.Fuzz(func(t *testing.T, b []byte) {
		if w := DecodeFirstWrite(b); w != (FirstWrite{}) && !slices.Equal(w.Encode(), b) {
			t.Errorf("%x is decoded as %+v", b, w)
		}
	})
}
