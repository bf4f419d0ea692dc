package replicate

import (
	"log/slog"
	"testing"
	"time"

	"github.com/weirstor/weir/intercept"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/replicate/codec"
	"github.com/weirstor/weir/replicate/stages"
)

// Every epoch of a machine's first copy gets the effort that suits the link, although it is small
// and has no backlog. Later rounds do not.
func TestFirstRoundIsOneBurst(t *testing.T) {
	for linkTime, pressure := range map[time.Duration]codec.Pressure{time.Millisecond: codec.MaxPressure, 3 * time.Second: codec.BusyLink} {
		r := &vmRig{rig: &rig{t: t, dir: t.TempDir()}, rounds: intercept.Rounds{PartialUpTo: intercept.FirstRound}}
		r.must(r.open(intercept.Create))
		t.Cleanup(r.close)

		g, v := r.group, r.volume("v", 1<<20)
		s := NewShipper(Options{Group: g, Logger: slog.New(slog.DiscardHandler)})
		s.pacer.committed(effort{bytes: burstMin}, stages.Epoch{PackBytes: burstMin, Times: stages.Times{stages.Packaging: time.Second, stages.Link: linkTime}})

		for i, want := range []codec.Pressure{pressure, pressure, 0} {
			g.BeginRound()
			r.must(v.WriteAt(make([]byte, 4096), 0, false))

			var err error
			if i == 0 {
				_, err = g.Seal(t.Context(), "")
			} else {
				_, err = g.SealRound(time.Now(), func(intercept.Rounds) error { return nil })
			}

			r.must(err)
			e, err := g.Next(t.Context())
			r.must(err)

			if got := s.effortOf(e); got.Pressure != want || got.Bulk != (want == codec.MaxPressure) {
				t.Errorf("after %v on the link, epoch %d has the effort %+v, want pressure %v", linkTime, i, got, want)
			}

			r.must(g.Committed(e, ident.Point{Group: g.ID(), Timeline: g.Timeline(), End: e.End()}, nil, nil))
			e.Release()
		}
	}
}
