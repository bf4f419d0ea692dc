package intercept

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/target"
	"github.com/weirstor/weir/tests/testenv"
)

// commitOne takes the next epoch and records it as committed.
func commitOne(t *testing.T, g *Group) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()

	e, err := g.Next(ctx)
	if err != nil {
		t.Fatal(err)
	}

	p := ident.Point{Group: g.ID(), Timeline: g.Timeline(), End: e.End()}
	if err := g.Committed(e, p, nil, nil); err != nil {
		t.Fatal(err)
	}

	e.Release()
}

// waiting returns when n calls wait for a commit.
func waiting(t *testing.T, g *Group, n int) {
	t.Helper()
	testenv.Eventually(t, "the calls wait", func() error {
		if got := g.SyncStatus().Waiting; got != n {
			return fmt.Errorf("%d calls wait, want %d", got, n)
		}
		return nil
	})
}

// later runs f in a goroutine and returns a channel for its result.
func later(f func() error) <-chan error {
	out := make(chan error, 1)
	go func() { out <- f() }()
	return out
}

// result waits for the result of later.
func result(t *testing.T, c <-chan error) error {
	t.Helper()
	select {
	case err := <-c:
		return err
	case <-time.After(time.Minute):
		t.Fatal("the call does not return")
		return nil
	}
}

// durableCalls returns the calls that block in sync mode, each of which includes a write.
func durableCalls(v *Volume) map[string]func() error {
	data := make([]byte, 512)
	data[0] = 1

	return map[string]func() error{
		"flush": func() error {
			if err := v.WriteAt(data, 0, false); err != nil {
				return err
			}
			return v.Flush()
		},
		"write":  func() error { return v.WriteAt(data, 512, true) },
		"zeroes": func() error { return v.WriteZeroes(0, 512, target.ZeroFUA) },
		"trim":   func() error { return v.Trim(0, 512, true) },
	}
}

// In mode sync a Flush and a FUA return only after the commit (guarantee G3); other writes do not
// wait.
func TestSyncWaitsForTheCommit(t *testing.T) {
	g, _ := create(t, testOptions())
	defer closeGroup(t, g)

	v := mustCreateVolume(t, g, "v", mib)
	g.SetSync(SyncMode{On: true})

	for name, call := range durableCalls(v) {
		done := later(call)
		waiting(t, g, 1)
		if err := v.WriteAt(make([]byte, 512), 4096, false); err != nil {
			t.Fatal(err)
		}

		select {
		case err := <-done:
			t.Fatalf("%s returned %v before its commit", name, err)
		default:
		}

		commitOne(t, g)
		if err := result(t, done); err != nil {
			t.Errorf("%s: %v", name, err)
		}
	}

	end := g.log.Watermark()
	if err := g.commitWaits.await(g.ledger.committedEnd(), nil); err != nil || end < g.ledger.committedEnd() {
		t.Errorf("what is committed waits: %v", err)
	}
}

// A wait for a commit ends when sync mode is turned off, the group is fenced, or the frontends
// close. Only the first is a success.
func TestSyncWaitsEnd(t *testing.T) {
	for name, c := range map[string]struct {
		end  func(*Group)
		want error
	}{
		"async":    {func(g *Group) { g.SetSync(SyncMode{}) }, nil},
		"fenced":   {func(g *Group) { g.Fence(errors.New("taken over")) }, target.ErrFenced},
		"released": {(*Group).ReleaseSync, target.ErrClosed},
	} {
		g, _ := create(t, testOptions())
		v := mustCreateVolume(t, g, "v", mib)
		g.SetSync(SyncMode{On: true})

		var calls []<-chan error
		for _, call := range durableCalls(v) {
			calls = append(calls, later(call))
		}

		waiting(t, g, len(calls))
		c.end(g)

		for _, done := range calls {
			if err := result(t, done); !errors.Is(err, c.want) || (err == nil) != (c.want == nil) {
				t.Errorf("%s: a call ended with %v", name, err)
			}
		}

		if err := g.Close(); err != nil && !errors.Is(err, target.ErrFenced) {
			t.Error(err)
		}
	}
}

// With DegradeAfter a group continues without its provider and reports that. It waits for commits
// again once they keep up.
func TestSyncDegrades(t *testing.T) {
	opt := testOptions()
	told := make(chan bool, 4)
	opt.OnDegraded = func(degraded bool, _ string) { told <- degraded }
	g, _ := create(t, opt)
	defer closeGroup(t, g)

	v := mustCreateVolume(t, g, "v", mib)
	g.SetSync(SyncMode{On: true, DegradeAfter: time.Millisecond})
	call := durableCalls(v)["flush"]
	if err := result(t, later(call)); err != nil {
		t.Fatal(err)
	}
	if !<-told || !g.SyncStatus().Degraded {
		t.Fatal("it did not degrade")
	}
	if err := result(t, later(call)); err != nil {
		t.Fatal(err)
	}

	g.SetSync(SyncMode{On: true, DegradeAfter: time.Hour})
	g.commitWaits.degrade(true, "again")
	<-told

	if _, err := g.Seal(t.Context(), ""); err != nil {
		t.Fatal(err)
	}

	commitOne(t, g)
	if <-told || g.SyncStatus().Degraded {
		t.Fatal("it stays degraded although commits keep up")
	}

	done := later(call)
	waiting(t, g, 1)
	commitOne(t, g)

	if err := result(t, done); err != nil {
		t.Fatal(err)
	}
}
