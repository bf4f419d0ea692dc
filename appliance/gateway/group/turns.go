package group

import (
	"slices"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/intercept"
	"github.com/weirstor/weir/replicate/blocksample"
)

// Turn returns the place of the group's first copy among those of the gateway.
func (g *Group) Turn() api.Turn {
	if g.Shipper == nil {
		return ""
	}

	switch holds, waits := g.Shipper.Turn(); {
	case holds:
		return api.TurnHeld
	case waits:
		return api.TurnAwaited
	}
	return ""
}

// hasFirstCopy reports whether a machine's first copy or a volume's first sync is not complete.
func (g *Group) hasFirstCopy() bool {
	return g.inFirstCopy() || slices.ContainsFunc(g.Path.Volumes(), func(v *intercept.Volume) bool {
		_, going := v.FirstSync()
		return going
	})
}

// throttledByOwnLimit implements replicate.Options.Throttled.
func (g *Group) throttledByOwnLimit() bool {
	traffic := &g.Home.Traffic
	return traffic.Common.Load() == nil && traffic.Throttled()
}

// firstRoundLeft implements replicate.Options.FirstRoundLeft.
func (g *Group) firstRoundLeft() int64 {
	if p := g.Protector(); p != nil {
		return p.FirstCopyLeft()
	}
	return 0
}

// FirstCopySample is Protector.FirstCopySample, and returns nil for a group of volumes.
func (g *Group) FirstCopySample() *blocksample.Sample {
	if p := g.Protector(); p != nil {
		return p.FirstCopySample()
	}
	return nil
}

// skipTurn is replicate.Shipper.SkipTurn, and does nothing if replication is off.
func (g *Group) skipTurn() (end func()) {
	if g.Shipper == nil {
		return func() {}
	}
	return g.Shipper.SkipTurn()
}
