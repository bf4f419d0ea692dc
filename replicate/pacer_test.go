package replicate

import (
	"testing"

	"github.com/weirstor/weir/intercept"
	"github.com/weirstor/weir/replicate/codec"
	"github.com/weirstor/weir/replicate/stages"
)

// A scattered epoch is packaged in a hurry only if it had to wait, and only if packaging was the cause.
func TestPacerCatchesUp(t *testing.T) {
	slowPackaging := stages.Times{stages.Packaging: 100, stages.Link: 10}
	for name, c := range map[string]struct {
		last           stages.Times
		waits          bool
		extents, bytes int64 // of the next epoch, and of each extent
		want           codec.Pace
	}{
		"behind":        {slowPackaging, true, 1000, 8 << 10, codec.PaceCPUBound},
		"in time":       {slowPackaging, false, 1000, 8 << 10, codec.PaceBalanced},
		"few extents":   {slowPackaging, true, 10, 8 << 10, codec.PaceBalanced},
		"long extents":  {slowPackaging, true, 1000, 1 << 20, codec.PaceBalanced},
		"slow link":     {stages.Times{stages.Packaging: 100, stages.Link: 100}, true, 1000, 8 << 10, codec.PaceBalanced},
		"slow provider": {stages.Times{stages.Packaging: 100, stages.Quorum: 1000}, true, 1000, 8 << 10, codec.PaceBalanced},
	} {
		p := pacer{least: burstMin}
		p.noteDelay(c.last, c.waits)
		volumes := []intercept.EpochVolume{{Extents: make([]intercept.Extent, c.extents)}}
		if got := p.catchUp(p.choose(c.extents*c.bytes, 0, false), volumes).pace; got != c.want {
			t.Errorf("%s: pace %d, want %d", name, got, c.want)
		}
	}
}
