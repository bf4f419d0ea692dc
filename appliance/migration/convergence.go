package migration

import "time"

// These values decide when the backlog is small enough to hold writes.
const (
	drained     = time.Second // a round that takes no longer than this is the last
	drainGain   = 0.75        // a round makes progress if it stays below this share of the value at the last improvement
	drainStalls = 2           // number of consecutive rounds without progress after which draining ends
)

// convergence decides whether another round of draining would shorten the time for which writes are
// held. The zero value is ready for the first round.
//
// The duration of a round reflects the backlog that the previous round left. Throttling therefore
// shows in the durations one round late, and at once in the bytes that hosts write. A fall in
// either counts as progress.
type convergence struct {
	shortest     time.Duration // 0 before the first round
	leastWritten uint64
	stalls       int
}

// done records a round during which hosts wrote the given number of bytes, and reports whether it
// is the last.
func (c *convergence) done(took time.Duration, written uint64) bool {
	if c.shortest == 0 {
		c.shortest, c.leastWritten = took, written
		return took <= drained
	}

	c.stalls++
	if float64(took) < drainGain*float64(c.shortest) {
		c.shortest, c.stalls = took, 0
	}
	if float64(written) < drainGain*float64(c.leastWritten) {
		c.leastWritten, c.stalls = written, 0
	}
	return took <= drained || c.stalls >= drainStalls
}
