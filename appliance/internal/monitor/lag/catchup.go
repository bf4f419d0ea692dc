package lag

// Special results of catchUp.
const (
	notKnown = 0
	never    = -1
)

// similarFactor is the largest factor by which the previous epoch may be smaller than the current one and still predict its
// rate. The time of a small epoch is dominated by round trips.
const similarFactor = 8

// catchUp estimates the seconds until the group has caught up. It returns notKnown without enough data, and never if
// the group cannot catch up at the current rates.
func (f *Facts) catchUp() float64 {
	if f.unreachable() || f.quorumLost() {
		return never
	}
	rate, done := f.replicationRate()
	left := float64(max(f.Waiting, f.Stages.UnderWay.HostBytes)) - done
	switch {
	case rate <= 0 || left <= 0:
		return notKnown
	case rate <= f.Dirtying:
		return never
	}
	return left / (rate - f.Dirtying)
}

// replicationRate returns the replication rate in host bytes per second (0 if unknown), and the host bytes of the current epoch
// that have been transferred.
func (f *Facts) replicationRate() (rate, done float64) {
	u, last := &f.Stages.UnderWay, &f.Stages.Last
	if u.LinkRate > 0 && u.Carried < u.Made {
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
