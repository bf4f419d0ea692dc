package replicate

import "github.com/weirstor/weir/replicate/codec"

// FirstSyncEffort returns the effort on which a long first sync settles if its bottleneck is a link
// of rate bytes per second.
func FirstSyncEffort(rate float64) codec.Effort {
	p := pacer{link: linkMeter{sent: rate, waited: 1, slow: rate < slowRate, burstPressure: codec.BusyLink}}
	return p.burstEffort(firstRoundBacklog)
}
