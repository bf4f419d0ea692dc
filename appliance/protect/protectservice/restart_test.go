package protectservice

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/weirstor/weir/target/stall"
)

func TestComparisonAfterARestore(t *testing.T) {
	cases{
		"it follows the first point before the interval ends": func(r *rig) {
			s := newBlindSource()
			s.change(1, diskBytes-1)
			r.must(r.compareSoon())
			r.expect(r.begun().Checks[1].Range.Len == 0, "the first point waits for a check")
			r.run(s, false)
			time.Sleep(16 * time.Second)
			r.equals(s)
			r.expect(len(r.Suspect()) == 1 && !r.checks.Load().comparingSoon(), "the difference is not reported")
		},
		"it yields to points and survives a restart": func(r *rig) {
			s := newBlindSource()
			s.stepTime = 10 * time.Second
			s.change(1, diskBytes-1)
			r.must(r.compareSoon())
			r.restart()
			r.run(s, false)
			release, err := r.HoldNewRound(r.t.Context())
			r.must(err)
			release()
			r.expect(r.checks.Load().Coverage[0].Next <= 4*chunk, "the snapshot has waited for the comparison")
			last := r.describe().Last.ID
			time.Sleep(75 * time.Second)
			r.expect(r.describe().Last.ID != last && len(r.Suspect()) == 0, "the periodic rounds have waited for the comparison")
			time.Sleep(3 * time.Minute) // the usual pace takes ten in all
			r.equals(s)
		},
	}.run(t, protected)
}

func TestLongRounds(t *testing.T) {
	verify := func(r *rig, stepTime time.Duration) error {
		s := newBlindSource()
		s.stepTime = stepTime
		r.run(s, false)
		ctx, timer := stall.WithLimit(r.t.Context(), time.Minute)
		defer timer.Stop()
		return r.compare(ctx, r.path.Volumes(), quiet)
	}

	cases{
		"progress extends a wait": func(r *rig) {
			state := make(chan string, 1)
			time.AfterFunc(155*time.Second, func() {
				p := r.describe()
				p.State = "comparing"
				p.FirstCopy = nil
				state <- p.StateText()
			})
			r.must(verify(r, 50*time.Second))
			text := <-state
			r.expect(strings.HasSuffix(text, "56 %, about 2 minutes left"), text)
		},
		"a stall ends it": func(r *rig) {
			err := verify(r, 2*time.Minute)
			r.expect(errors.Is(err, stall.ErrStalled) && !errors.Is(err, context.Canceled), "the stall is not reported")
		},
	}.run(t, protected)
}

func TestRoundWaitsForARestart(t *testing.T) {
	postponed := func(r *rig) string {
		s, last := newBlindSource(), r.describe().Last.ID
		s.mayRestart = true
		r.run(s, false)
		time.Sleep(100 * time.Second)
		r.expect(r.describe().Last.ID == last && !r.describe().Failing(), "the round has not waited")
		return last
	}

	cases{
		"not for long": func(r *rig) {
			last := postponed(r)
			time.Sleep(40 * time.Second)
			r.expect(r.describe().Last.ID != last, "the round is still waiting")
		},
		"unless it is requested": func(r *rig) {
			postponed(r)
			ctx, cancel := context.WithTimeout(r.t.Context(), time.Second)
			defer cancel()
			r.must(errorOf(r.HoldNewRound(ctx)))
		},
	}.run(t, protected)
}
