package replicate

import (
	"testing"
	"time"

	"github.com/weirstor/weir/replicate/codec"
	"github.com/weirstor/weir/replicate/stages"
)

// A scattered epoch uses the catch-up pace if packaging has made it wait, and for as long as the balanced pace would fall behind again.
func TestPacerCatchesUp(t *testing.T) {
	const balanced, catchUp = codec.PaceBalanced, codec.PaceCatchUp
	slowPackaging := stages.Times{stages.Packaging: 100, stages.Link: 10}
	for name, c := range map[string]struct {
		lastPace      codec.Pace
		last          stages.Times
		waits         bool
		writes, bytes int64 // of the next epoch, and of each write
		want          codec.Pace
	}{
		"behind":              {balanced, slowPackaging, true, 1000, 8 << 10, catchUp},
		"a journal is behind": {balanced, slowPackaging, true, 300, 40 << 10, catchUp},
		"in time":             {balanced, slowPackaging, false, 1000, 8 << 10, balanced},
		"few writes":          {balanced, slowPackaging, true, 10, 8 << 10, balanced},
		"large writes":        {balanced, slowPackaging, true, 1000, 1 << 20, balanced},
		"slow link":           {balanced, stages.Times{stages.Packaging: 100, stages.Link: 100}, true, 1000, 8 << 10, balanced},
		"slow provider":       {balanced, stages.Times{stages.Packaging: 100, stages.Quorum: 1000}, true, 1000, 8 << 10, balanced},
		"just caught up":      {catchUp, stages.Times{stages.Idle: 700, stages.Packaging: 300}, false, 1000, 8 << 10, catchUp},
		"the load has fallen": {catchUp, stages.Times{stages.Idle: 950, stages.Packaging: 50}, false, 1000, 8 << 10, balanced},
		"the link is full":    {catchUp, stages.Times{stages.Packaging: 300, stages.Link: 700}, true, 1000, 8 << 10, balanced},
	} {
		p := pacer{least: burstMin}
		p.noteDelay(effort{pace: c.lastPace}, c.last, c.waits)
		if got := p.catchUp(p.choose(c.writes*c.bytes, 0, false), c.writes).pace; got != c.want {
			t.Errorf("%s: pace %d, want %d", name, got, c.want)
		}
	}
}

func TestPacerNoticesASlowLink(t *testing.T) {
	p := pacer{least: burstMin}
	for i, c := range []struct {
		sent            int64
		link, packaging time.Duration
		slow            bool
	}{
		{10e6, time.Second, time.Second / 10, false},
		{10e3, 4 * time.Second, 0, false}, // only latency
		{10e6, 2 * time.Second, 3 * time.Second, false},
		{10e6, 4 * time.Second, time.Second, true},
		{10e6, 2 * time.Second, 3 * time.Second, true},
		{10e3, 0, time.Second, true},
		{10e6, time.Second, 5 * time.Second, false},
	} {
		p.committed(effort{bytes: c.sent}, c.sent, stages.Times{stages.Link: c.link, stages.Packaging: c.packaging})
		if got := p.choose(1<<20, 0, false).slowLink; got != c.slow {
			t.Errorf("epoch %d: slow link %v, want %v", i, got, c.slow)
		}
	}
}

// If packaging falls behind a link that was the bottleneck, the searches are given up before the compression is.
func TestPacerLowersTheEffortInSteps(t *testing.T) {
	p := pacer{least: burstMin, pace: codec.PaceLinkBound}
	for i, want := range []effort{{pace: codec.PaceLinkBound}, {pace: codec.PaceLinkBound, bulk: true}, {pace: codec.PaceCPUBound, bulk: true}} {
		e := p.chooseFirstRound(burstMin, 0)
		if e.pace != want.pace || e.bulk != want.bulk {
			t.Errorf("epoch %d has the effort %+v, want %+v", i, e, want)
		}
		p.committed(e, burstMin, stages.Times{stages.Packaging: time.Second})
	}
}
