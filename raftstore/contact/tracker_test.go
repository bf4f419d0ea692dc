package contact

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"time"
)

type clock struct{ at time.Time }

func newClock() *clock          { return &clock{time.Unix(1_800_000_000, 0)} }
func (c *clock) now() time.Time { return c.at }

// run advances the clock by d while the node is running.
func (c *clock) run(b *Tracker, d time.Duration) {
	for range d / time.Second {
		c.at = c.at.Add(time.Second)
		b.tick()
	}
}

func want(t *testing.T, b *Tracker, state State, age time.Duration) {
	t.Helper()
	if got := b.Of("gw", b.ListeningTime()); got.State != state || got.Age != age {
		t.Fatalf("%s for %s, want %s for %s", got.State, got.Age, state, age)
	}
}

func TestSilenceCountsOnlyWhileTheNodeListens(t *testing.T) {
	c := newClock()
	b := NewTracker(c.now)
	want(t, b, Unknown, 0)
	c.run(b, UnreachableAfter)
	want(t, b, Unreachable, 0)
	b.Record("gw", nil)
	c.run(b, 14*time.Second)
	want(t, b, Online, 14*time.Second)
	c.run(b, time.Second)
	want(t, b, Unreachable, 15*time.Second)

	b.Record("gw", nil)
	c.at = c.at.Add(time.Hour) // frozen
	want(t, b, Unknown, time.Hour)
	c.run(b, 10*time.Second)
	want(t, b, Unknown, time.Hour+10*time.Second)
	c.run(b, 10*time.Second)
	want(t, b, Unreachable, time.Hour+20*time.Second)
}

func TestRestart(t *testing.T) {
	for state, r := range map[State]*Report{Stopped: {Leaving: true}, Unknown: {}} {
		c, path := newClock(), filepath.Join(t.TempDir(), "gateways.json")
		b := NewTracker(c.now)
		b.Record("gw", r)
		b.Record("gw", nil)

		if err := b.save(path); err != nil {
			t.Fatal(err)
		}

		c.at = c.at.Add(time.Hour)
		b = NewTracker(c.now)
		if err := b.Load(path); err != nil {
			t.Fatal(err)
		}

		want(t, b, state, time.Hour)
		b.Record("gw", nil)
		want(t, b, Online, 0)
	}
}

func TestCallsThatArePassedOn(t *testing.T) {
	c := newClock()
	a, ahead := NewTracker(c.now), NewTracker(func() time.Time { return c.at.Add(time.Hour) })
	pass := func(from, to *Tracker) {
		calls := from.Calls()
		c.run(a, time.Second)
		to.Merge(calls)
	}

	a.Record("gw", &Report{})
	pass(a, ahead)
	a.Record("gw", &Report{Leaving: true})

	for range 10 {
		pass(ahead, a)
		pass(a, ahead)
	}

	want(t, a, Stopped, 20*time.Second)
	want(t, ahead, Stopped, 19*time.Second) // younger by one hop, not by ten

	ahead.Record("gw", &Report{})
	c.run(a, time.Minute)
	a.Record("gw", &Report{})
	pass(ahead, a) // an old call with a higher stamp
	want(t, a, Online, time.Second)
}

func TestBookIsBounded(t *testing.T) {
	c := newClock()
	b := NewTracker(c.now)
	for i := range gatewaysMax + 1 {
		b.Record(fmt.Sprint(i), nil)
		c.run(b, time.Second)
	}
	if n, first := len(b.Calls()), b.Of("0", 0); n != gatewaysMax || first.Stamp != 0 {
		t.Fatalf("%d calls, the oldest: %+v", n, first)
	}
}

func FuzzLoad(f *testing.F) {
	f.Add(`{"saved":"2026-01-01T00:00:00Z","calls":[{"gateway":"gw","stamp":1,"age":-5,"report":{"leaving":true}}]}`)
	path := filepath.Join(f.TempDir(), "gateways.json")
	f.Fuzz(func(t *testing.T, content string) {
		if err := os.WriteFile(path, []byte(content), 0o600); err != nil {
			t.Fatal(err)
		}
		b := NewTracker(newClock().now)
		_ = b.Load(path) // the tracker must work whether or not this fails
		b.Record("gw", &Report{})
		want(t, b, Online, 0)
	})
}
