package intercept

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
)

// A span over the backlog becomes one epoch, although the backlog has named points in the log and
// in shadows, also after a restart.
//
//weir:race-soak-only
func TestSpanOverBacklog(t *testing.T) {
	g, dir := create(t, testOptions())
	m := &mirror{t, mustCreateVolume(t, g, "v", 4*mib), make([]byte, 4*mib), rand.New(rand.NewPCG(1, 2))}
	if _, err := g.SpanBacklog(); !errors.Is(err, ErrBusy) {
		t.Errorf("before the first commit: %v", err)
	}

	m.scribble(50)
	seal(t, g, "")
	commit(t, g, next(t, g))
	old := slices.Clone(m.want)

	var names []string
	for round := range 9 {
		m.scribble(200)
		name := ""
		if round%4 == 0 {
			name = fmt.Sprint("unsent-", round)
			names = append(names, name)
		}
		seal(t, g, name)
	}

	if got := g.PendingNames(); !slices.Equal(got, names) || !g.Pending().Overflow {
		t.Fatalf("pending names %v, want %v; overflow: %v", got, names, g.Pending().Overflow)
	}

	span, err := g.SpanBacklog()
	if err != nil {
		t.Fatal(err)
	}

	ended, cancel := context.WithCancel(t.Context())
	cancel()
	if e, err := g.Next(ended); err == nil {
		t.Fatalf("an epoch up to %d is handed out of %+v", e.End(), span)
	}

	m.scribble(20)
	if span, err = g.SealSpan(t.Context()); err != nil {
		t.Fatal(err)
	}

	g = reopen(t, g, dir, testOptions())
	g.SetSpan(span)
	seal(t, g, "later")

	if got := g.PendingNames(); !slices.Equal(got, []string{"later"}) {
		t.Errorf("pending names after the span: %v", got)
	}

	e := next(t, g)
	if e.First() != span.After+1 || e.End() < span.End || e.Name() != "later" {
		t.Errorf("epoch %q from %d to %d for %+v", e.Name(), e.First(), e.End(), span)
	}

	for _, x := range e.Volumes()[0].Extents {
		if err := e.Volumes()[0].New.ReadAt(old[x.Off:x.Off+x.Len], x.Off); err != nil {
			t.Fatal(err)
		}
	}

	same(t, "the last commit with the epoch's extents", old, m.want)
	commit(t, g, e)
	closeGroup(t, g)
}

func TestSealLast(t *testing.T) {
	g, _ := create(t, testOptions())
	mustCreateVolume(t, g, "v", mib)
	end, err := g.SealLast(t.Context(), "last")
	if err != nil {
		t.Fatal(err)
	}
	if _, err := g.Seal(t.Context(), "later"); !errors.Is(err, ErrBusy) {
		t.Errorf("a named point after the last one: %v", err)
	}

	e := next(t, g)
	if e.End() != end || e.Name() != "last" {
		t.Errorf("epoch %q ends at %d, want %d", e.Name(), e.End(), end)
	}

	commit(t, g, e)
	g.SetSpan(Span{})
	seal(t, g, "later")
	closeGroup(t, g)
}
