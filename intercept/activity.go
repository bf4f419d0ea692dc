package intercept

import "sync/atomic"

// activity records whether the group is in use, so that the sealer can stop its timers while it is idle. Recording a use
// normally costs one atomic load.
type activity struct {
	used atomic.Bool   // set if the group was used since the sealer last checked
	wake chan struct{} // signalled when used becomes true
}

// idleSamples is the number of idle samples after which the timers stop. By then the recent rates and latencies have decayed to
// zero.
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
