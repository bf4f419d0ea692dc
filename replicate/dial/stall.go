package dial

import (
	"cmp"
	"time"

	"golang.org/x/sys/unix"
)

const (
	stallInterval = 400 * time.Millisecond // between two checks of a connection with outstanding data

	// During an outage, a lost segment is sent again about every retransmitInterval. After
	// pacedOutageMax, the kernel decides alone again.
	retransmitInterval = 1500 * time.Millisecond
	pacedOutageMax     = time.Minute

	// The recovery from a loss is assumed to take recoveryTrips round trips, within these limits.
	recoveryTrips   = 3
	recoveryTimeMin = time.Second
	recoveryTimeMax = 2 * time.Second

	// The kernel counts an outage as one long round trip, so its retransmission timeout stays too long
	// for up to inflatedTime. A connection that has then waited for inflatedWait, and would wait longer
	// than that again, is reset.
	outageTimeouts = 3
	inflatedTime   = 30 * time.Second
	inflatedWait   = 2 * time.Second

	// A path drops a segment for its size if this many retransmission timeouts pass although the
	// peer's packets arrive.
	blackHoleTimeouts = 4

	stateRecovery = 3 // TCP_CA_Recovery in linux/tcp.h; TCP_CA_Loss follows it
)

// stallWatch handles a connection whose retransmissions fail, at either end.
//
// TCP doubles the time between retransmissions, so it would notice the end of an outage only after
// as long again. Linux has an option against that only since 6.15 (TCP_RTO_MAX_MS). However, it
// never sets the retransmission timer beyond the end of TCP_USER_TIMEOUT. The watch keeps moving
// that end to shortly after the present, so the timer stays short and the timeout is not reached.
// If the process pauses during an outage, the connection fails and is opened again.
//
// A path that begins to drop large packets (RFC 2923, section 2.1) is noticed only by the sender.
// That end resets the connection, and the greeting of the next one shows the cause (segments.go).
type stallWatch struct {
	running bool // a check is scheduled

	// calm is a time before the first retransmission of the present recovery, from which the kernel
	// counts TCP_USER_TIMEOUT.
	calm time.Time

	outageAt time.Time // when outageTimeouts had last passed in a row

	pacing     bool          // TCP_USER_TIMEOUT is set by the watch
	ownTimeout time.Duration // its value before that; 0: none

	acked    uint64 // bytes, at the last check
	segments uint32 // received, at the last check
	timeouts uint8  // in a row, at the last check
	heardAt  uint8  // timeouts when a packet first arrived during this stall; 0: none has
}

// watchStallLocked starts the checks for a write that is about to begin.
func (s *socket) watchStallLocked() {
	if watch := &s.mu.stall; !watch.running {
		watch.running = true
		watch.calm = time.Now()
		time.AfterFunc(stallInterval, s.checkStall)
	}
}

// checkStall runs again until all data is acknowledged or the socket is closed.
func (s *socket) checkStall() {
	s.mu.Lock()
	defer s.mu.Unlock()

	writing := s.writers.Load() > 0 // first, so that info includes every finished write
	info := Info(s)
	if info == nil {
		return
	}

	watch, now := &s.mu.stall, time.Now()
	if watch.blackHole(info) || watch.waitsTooLong(info, now) {
		s.reset()
		return
	}
	s.setUserTimeoutLocked(watch.userTimeout(info, now))

	watch.running = writing || info.Unacked > 0 || info.Notsent_bytes > 0
	if watch.running {
		time.AfterFunc(stallInterval, s.checkStall)
	}
}

// blackHole takes one sample, and reports whether the path works but does not pass the oldest
// outstanding segment. Packets that arrive before the first timeout may precede an outage, and do
// not count.
func (w *stallWatch) blackHole(info *unix.TCPInfo) bool {
	switch {
	case info.Retransmits == 0 || info.Bytes_acked != w.acked:
		w.heardAt = 0
	case w.heardAt == 0 && w.timeouts > 0 && info.Segs_in != w.segments:
		w.heardAt = info.Retransmits
	}

	w.acked = info.Bytes_acked
	w.segments = info.Segs_in
	w.timeouts = info.Retransmits
	return w.heardAt > 0 && info.Retransmits-w.heardAt >= blackHoleTimeouts
}

// waitsTooLong takes one sample, and reports whether an earlier outage delays a retransmission. The
// first two timers of a stall are set before userTimeout can shorten them.
func (w *stallWatch) waitsTooLong(info *unix.TCPInfo, now time.Time) bool {
	if info.Retransmits >= outageTimeouts {
		w.outageAt = now
	}
	if info.Unacked == 0 || info.Retransmits > 1 || now.Sub(w.outageAt) > inflatedTime {
		return false
	}

	waited := time.Duration(info.Last_data_sent) * time.Millisecond
	left := time.Duration(info.Rto)*time.Microsecond - waited
	return waited >= inflatedWait && left > inflatedWait
}

// userTimeout takes one sample, and returns the TCP_USER_TIMEOUT that shortens the wait for the
// next retransmission. It returns 0 if that wait is short enough.
func (w *stallWatch) userTimeout(info *unix.TCPInfo, now time.Time) time.Duration {
	// On a lossy line, every sample may fall into some recovery. If one lasts longer than assumed
	// here and ends in an outage, the connection fails and is opened again.
	roundTrip := time.Duration(info.Rtt) * time.Microsecond
	earliest := now.Add(-min(max(recoveryTrips*roundTrip, recoveryTimeMin), recoveryTimeMax))
	switch {
	case info.Ca_state < stateRecovery && info.Retrans == 0:
		w.calm = now
	case info.Retransmits == 0 && w.calm.Before(earliest):
		w.calm = earliest
	}

	nextWait := 2 * time.Duration(info.Rto) * time.Microsecond
	if info.Retransmits == 0 || nextWait <= retransmitInterval {
		return 0
	}
	return now.Sub(w.calm) + retransmitInterval
}

// setUserTimeoutLocked sets TCP_USER_TIMEOUT (tcp(7)), but never extends the socket's own timeout.
// 0 restores that timeout. After a failure, retransmissions only come later.
func (s *socket) setUserTimeoutLocked(timeout time.Duration) {
	watch := &s.mu.stall
	if timeout == 0 && !watch.pacing {
		return
	}

	control(s, func(fd int) {
		if !watch.pacing {
			own, _ := unix.GetsockoptInt(fd, unix.IPPROTO_TCP, unix.TCP_USER_TIMEOUT)
			watch.ownTimeout = time.Duration(own) * time.Millisecond
		}

		watch.pacing = timeout > 0 && timeout < cmp.Or(watch.ownTimeout, pacedOutageMax)
		if !watch.pacing {
			timeout = watch.ownTimeout
		}
		_ = unix.SetsockoptInt(fd, unix.IPPROTO_TCP, unix.TCP_USER_TIMEOUT, int(timeout.Milliseconds()))
	})
}

// reset closes the connection with a RST. A FIN would wait behind the data that does not pass.
func (s *socket) reset() {
	control(s, func(fd int) { _ = unix.SetsockoptLinger(fd, unix.SOL_SOCKET, unix.SO_LINGER, &unix.Linger{Onoff: 1}) })
	_ = s.Close() // the reads and writes of the socket's user report it
}
