package wal

import "time"

const (
	readyTime = 500 * time.Millisecond // that ready segments last: what a busy disk may take for a header
	zeroRate  = 40e6                   // bytes a second, from which on zeroes in new files take more from writers than they give
)

// appetite is how fast writers fill segments. The zero appetite is that of an idle log.
type appetite struct {
	began time.Time // the present segment
	room  int64     // bytes of it
	last  float64   // bytes a second in the one before
	burst int64     // bytes of the segments that were begun since the log was idle
}

// begin notes that a segment of room bytes is begun.
func (a *appetite) begin(room int64, now time.Time) {
	*a = appetite{began: now, room: room, last: a.most(now), burst: a.burst + room}
}

// most is the rate at which the present segment would be full by now.
func (a *appetite) most(now time.Time) float64 {
	return float64(a.room) / max(now.Sub(a.began), time.Microsecond).Seconds()
}

// rate is in bytes a second.
func (a *appetite) rate(now time.Time) float64 { return min(a.last, a.most(now)) }

// ahead is how many bytes are to be ready. A short burst gets no more than it has shown to need, however fast it is.
func (a *appetite) ahead(now time.Time) int64 {
	return min(int64(a.rate(now)*readyTime.Seconds()), a.burst)
}

// worthZeroes reports whether a new file will be used soon, and not so fast that writing it twice hurts.
func (a *appetite) worthZeroes(now time.Time) bool { return a.burst > 0 && a.rate(now) < zeroRate }
