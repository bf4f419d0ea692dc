package wal

import "time"

const (
	readyTime = 500 * time.Millisecond // ready segments should last this long; a busy disk may need it to sync a header
	zeroRate  = 40e6                   // bytes per second above which pre-zeroing new files costs writers more than it saves

	// A log of backlogFiles files grows because its writes are not destaged. Its further files are
	// seldom used twice, so the zeroes pay only for writers slower than backlogZeroRate, who may
	// wait for each sync throughout a long outage.
	backlogFiles    = 8
	backlogZeroRate = 10e6 // bytes per second
)

// rateEstimator estimates how fast writers fill segments. The zero value describes an idle log.
type rateEstimator struct {
	began time.Time // when the current segment was started
	room  int64     // size of the current segment in bytes
	last  float64   // write rate in the previous segment, in bytes per second
	burst int64     // total bytes of the segments started since the log was last idle
}

// begin records that a segment of room bytes was started.
func (a *rateEstimator) begin(room int64, now time.Time) {
	*a = rateEstimator{began: now, room: room, last: a.maxRate(now), burst: a.burst + room}
}

// maxRate returns an upper bound on the write rate: the rate at which the current segment would be
// full by now.
func (a *rateEstimator) maxRate(now time.Time) float64 {
	return float64(a.room) / max(now.Sub(a.began), time.Microsecond).Seconds()
}

// rate returns the estimated write rate in bytes per second.
func (a *rateEstimator) rate(now time.Time) float64 { return min(a.last, a.maxRate(now)) }

// readyBytes returns how many bytes of segments should be kept ready. The result is capped at the
// size of the burst so far, so that a short, fast burst does not cause a large allocation.
func (a *rateEstimator) readyBytes(now time.Time) int64 {
	return min(int64(a.rate(now)*readyTime.Seconds()), a.burst)
}

// shouldPrezero reports whether a new file should be pre-zeroed: it will be used soon, and the
// write rate is low enough that writing the file twice does not slow writers down. inUse is the
// number of files that are neither free nor ready.
func (a *rateEstimator) shouldPrezero(now time.Time, inUse int) bool {
	if inUse >= backlogFiles && a.rate(now) >= backlogZeroRate {
		return false
	}
	return a.burst > 0 && a.rate(now) < zeroRate
}
