package rpc

import (
	"time"

	"golang.org/x/sys/unix"

	"github.com/weirstor/weir/replicate/dial"
)

// SilenceMax is how long a connection may make no progress before it is closed.
const SilenceMax = 30 * time.Second

const (
	// Both ends send a ping after pingAfter without data, so that a working connection always
	// receives something. A ping can wait behind data, so pingTimeout only ends the connections to
	// which the checks of progress do not apply: those of a node to a frozen process or a proxy.
	pingAfter   = 10 * time.Second
	pingTimeout = 2 * time.Minute

	// silenceReported is the time without progress after which a node counts as unreachable. Its
	// calls keep waiting.
	silenceReported = 14 * time.Second

	livenessInterval = 2 * time.Second

	// progressBytes must be acknowledged to count as progress. A proxy, or the kernel of a frozen
	// node, acknowledges pings and small requests for a long time.
	progressBytes = 16 << 10

	// A connection is closed early if its retransmissions have failed stuckTimeouts times and for
	// stuckTime, in which the node was never silent for longer than stuckGap. The line then works,
	// and only this connection is affected, as when a NAT has forgotten it.
	stuckTimeouts = 3
	stuckTime     = 10 * time.Second
	stuckGap      = 3 * time.Second
)

// liveness judges a connection by its progress, and never by the time that an answer takes. That
// time includes the wait behind Weir's own data, for a limit, and in the queues of routers.
//
// It counts samples instead of reading a clock, so that a pause of this process ends no connection.
type liveness struct {
	received, acked uint64        // at the latest progress
	quiet           time.Duration // since then

	lastAcked uint64        // at the latest sample
	stalled   time.Duration // for which no outstanding data was acknowledged, although the node was heard
}

// alive takes one sample. sinceHeard is the time since any connection received data from the node.
func (l *liveness) alive(info *unix.TCPInfo, sinceHeard time.Duration) bool {
	l.quiet += livenessInterval
	if info.Bytes_received > l.received || info.Bytes_acked >= l.acked+progressBytes {
		l.received, l.acked = info.Bytes_received, info.Bytes_acked
		l.quiet = 0
	}

	l.stalled += livenessInterval
	if info.Unacked == 0 || info.Bytes_acked > l.lastAcked || sinceHeard > stuckGap {
		l.stalled = 0
	}
	l.lastAcked = info.Bytes_acked

	stuck := l.stalled >= stuckTime && info.Retransmits >= stuckTimeouts
	return l.quiet < SilenceMax && !stuck
}

// watch closes the socket once it is dead. It returns when the connection is closed.
func (c *laneConn) watch() {
	tick := time.NewTicker(livenessInterval)
	defer tick.Stop()

	var state liveness
	for {
		select {
		case <-c.ended:
			return
		case <-tick.C:
		}

		info := dial.Info(c.socket)
		if info == nil {
			return
		}
		if !state.alive(info, c.lane.node.sinceHeard()) {
			_ = c.socket.Close() // gRPC notices, fails the calls, and connects again
			return
		}
		c.quiet.Store(int64(state.quiet))
	}
}

// silent reports whether the lane is connected, but has made no progress for silenceReported.
func (l *lane) silent() bool {
	conn := l.conn.Load()
	return conn != nil && time.Duration(conn.quiet.Load()) >= silenceReported
}
