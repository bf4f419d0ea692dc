package lag

import "github.com/weirstor/weir/replicate/rpc"

// Special results of catchUp.
const (
	notKnown = 0
	never    = -1
)

// similarFactor is the largest factor by which the previous epoch may be smaller than the current
// one and still predict its rate. The time of a small epoch is dominated by round trips.
const similarFactor = 8

// alikeFactor is the largest factor between the predicted compression of writes that count as alike.
const alikeFactor = 2

// linkRateMin is the rate in bytes per second below which the link carries only the small calls of
// a group, while its packs wait for their turn.
const linkRateMin = 1 << 10

// catchUp estimates the seconds until the group has caught up. It returns notKnown without enough
// data, and never if the group cannot catch up at the current rates.
func (f *Facts) catchUp() float64 {
	if f.unreachable() || f.quorumLost() {
		return never
	}

	interrupted := f.Line.Use == rpc.LineStalled || f.Line.Use == rpc.LineResumed
	awaitsTurn := f.sending() && f.Stages.UnderWay.LinkRate < linkRateMin && f.Limit == nil
	if interrupted || awaitsTurn {
		return notKnown
	}

	rate, done := f.replicationRate()
	current := f.Stages.UnderWay.HostBytes
	queued := max(f.Waiting-current, 0)
	cost := f.relativeCost(queued, rate)
	left, dirtying := float64(current)-done+float64(queued)*cost, f.Dirtying*cost
	switch {
	case rate <= 0 || left <= 0:
		return notKnown
	case rate <= dirtying:
		return never
	}

	return left / (rate - dirtying)
}

// relativeCost returns the time that a host byte behind the current epoch will take, as a multiple
// of its time at the given rate. The time on the link depends on the expected pack bytes. Future
// writes are assumed to resemble the queued ones.
func (f *Facts) relativeCost(queued int64, rate float64) float64 {
	u, last := &f.Stages.UnderWay, &f.Stages.Last
	expected := f.Expected - u.Expected
	if queued == 0 || expected <= 0 || rate <= 0 {
		return 1
	}

	expected = f.corrected(expected, queued)

	var seconds float64
	switch {
	case f.sending():
		seconds = float64(expected) / u.LinkRate
	case last.LinkTime() > 0:
		seconds = last.LinkTime().Seconds()*float64(expected)/float64(last.PackBytes) +
			(last.Times.Busy()-last.LinkTime()).Seconds()*float64(queued)/float64(last.HostBytes)
	default:
		return 1
	}

	return seconds * rate / float64(queued)
}

// corrected returns the pack bytes of the queued host bytes, for which the tags predict expected.
// Until an epoch of such writes is committed, the tags do not know how well they compress. If they
// predict about the same for the current epoch, its packs show their error.
func (f *Facts) corrected(expected, queued int64) int64 {
	u := &f.Stages.UnderWay
	if u.Expected <= 0 || u.Packaged <= 0 {
		return expected
	}

	ofQueued := float64(expected) / float64(queued)
	ofCurrent := float64(u.Expected) / float64(u.HostBytes)
	if max(ofQueued, ofCurrent) > alikeFactor*min(ofQueued, ofCurrent) {
		return expected
	}

	made := float64(u.Made) / u.Packaged
	return min(int64(float64(expected)*made/float64(u.Expected)), queued)
}

// sending reports whether packs of the current epoch wait for a link whose rate is known.
func (f *Facts) sending() bool {
	u := &f.Stages.UnderWay
	return u.LinkRate > 0 && u.Carried < u.Made
}

// replicationRate returns the replication rate in host bytes per second (0 if unknown), and the
// host bytes of the current epoch that have been transferred.
func (f *Facts) replicationRate() (rate, done float64) {
	u, last := &f.Stages.UnderWay, &f.Stages.Last
	if f.sending() {
		worth := float64(u.HostBytes) * u.Packaged / float64(u.Made) // host bytes per byte on the link
		return u.LinkRate * worth, float64(u.Carried) * worth
	}

	if last.Times.Busy() <= 0 || last.HostBytes < u.HostBytes/similarFactor {
		return 0, 0
	}

	rate = float64(last.HostBytes) / last.Times.Busy().Seconds()
	if done = rate * u.For.Seconds(); done > float64(u.HostBytes) { // at that rate the epoch would be finished
		return 0, 0
	}
	return rate, done
}
