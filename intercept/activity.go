package intercept

import "sync/atomic"

// activity lets the sealer's timers stop while nobody uses the group. Noting a use costs one load.
type activity struct {
	used atomic.Bool   // since the sealer last looked
	wake chan struct{} // signalled when that becomes true
}

// idleSamples is after how many samples of the meter without a use the timers stop: by then rates and latencies of late are zero.
const idleSamples = int(2*latencyEvery/meterEvery) + 3

func newActivity() *activity { return &activity{wake: make(chan struct{}, 1)} }

func (a *activity) note() {
	if a.used.Load() || a.used.Swap(true) {
		return
	}
	select {
	case a.wake <- struct{}{}:
	default:
	}
}
