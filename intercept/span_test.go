package intercept

import (
	"context"
	"errors"
	"math/rand/v2"
	"testing"
)

// TestSpanIsOneEpoch writes a span larger than the log, across a restart. Earlier writes are handed
// out, and the span only as a whole.
func TestSpanIsOneEpoch(t *testing.T) {
	g, dir := create(t, testOptions())
	m := &mirror{t, mustCreateVolume(t, g, "v", 4*mib), make([]byte, 4*mib), rand.New(rand.NewPCG(1, 1))}
	span, err := g.BeginSpan()
	if err != nil {
		t.Fatal(err)
	}

	commit(t, g, next(t, g))
	ended, cancel := context.WithCancel(t.Context())
	cancel()

	for round := range 8 {
		m.scribble(200)
		seal(t, g, "")
		if round == 4 {
			g = reopen(t, g, dir, testOptions())
			g.SetSpan(span)
			m.v = volume(t, g, "v")
		}
		if e, err := g.Next(ended); err == nil {
			t.Fatalf("an epoch up to %d is handed out of %+v", e.End(), span)
		}
	}

	if _, err := g.Seal(t.Context(), "inside"); !errors.Is(err, ErrBusy) {
		t.Errorf("a named point inside the span: %v", err)
	}
	if !g.Pending().Overflow {
		t.Error("the log has not overflowed")
	}
	if span, err = g.SealSpan(t.Context()); err != nil {
		t.Fatal(err)
	}

	g.SetSpan(span)
	e := next(t, g)
	got := make([]byte, len(m.want))
	if err := e.Volumes()[0].New.ReadAt(got, 0); err != nil || e.First() != span.After+1 || e.End() < span.End {
		t.Errorf("epoch from %d to %d for %+v: %v", e.First(), e.End(), span, err)
	}

	same(t, "the epoch", got, m.want)
	commit(t, g, e)
	closeGroup(t, g)
}
