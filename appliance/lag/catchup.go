package lag

// What catchUp says in place of a time.
const (
	notKnown = 0
	never    = -1
)

// alike is by what factor an epoch may be smaller than the next one and still tell its rate: small ones are mostly round trips.
const alike = 8

// catchUp is how many seconds it takes until the lag is gone; 0: not known yet, -1: never at present rates.
func (f *Facts) catchUp() float64 {
	if f.unreachable() || f.quorumLost() {
		return never
	}
	rate, done := f.pace()
	left := float64(max(f.Waiting, f.Stages.UnderWay.HostBytes)) - done
	switch {
	case rate <= 0 || left <= 0:
		return notKnown
	case rate <= f.Dirtying:
		return never
	}
	return left / (rate - f.Dirtying)
}

// pace is how many bytes of hosts get through in a second, 0 if nothing tells, and how many of the epoch under way have.
func (f *Facts) pace() (rate, done float64) {
	u, last := &f.Stages.UnderWay, &f.Stages.Last
	if u.LinkRate > 0 && u.Carried < u.Made {
		worth := float64(u.HostBytes) * u.Packaged / float64(u.Made) // of a byte on the link, in bytes of hosts
		return u.LinkRate * worth, float64(u.Carried) * worth
	}
	if last.Times.Busy() <= 0 || last.HostBytes < u.HostBytes/alike {
		return 0, 0
	}
	rate = float64(last.HostBytes) / last.Times.Busy().Seconds()
	if done = rate * u.For.Seconds(); done > float64(u.HostBytes) { // it would be through by now
		return 0, 0
	}
	return rate, done
}
