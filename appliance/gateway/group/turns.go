package group

// throttledByOwnLimit implements replicate.Options.Throttled.
func (g *Group) throttledByOwnLimit() bool {
	traffic := &g.Home.Traffic
	return traffic.Common.Load() == nil && traffic.Throttled()
}

// firstRoundLeft implements replicate.Options.FirstRoundLeft.
func (g *Group) firstRoundLeft() int64 {
	if p := g.Protector(); p != nil {
		return p.FirstCopy().LeftBytes
	}
	return 0
}

// skipTurn is replicate.Shipper.SkipTurn, and does nothing if replication is off.
func (g *Group) skipTurn() (end func()) {
	if g.Shipper == nil {
		return func() {}
	}
	return g.Shipper.SkipTurn()
}
