package dial

import (
	"strings"
	"time"

	"golang.org/x/sys/unix"
)

const (
	// Loss counts as random once losses with an empty queue outnumber the others by randomLosses.
	// Congestion drops packets only from a full queue, whereas jitter makes an empty queue look full
	// only now and then.
	randomLosses = 3

	// A queue counts as deep once it has held deepQueueMin and deepQueueTrips round trips of the empty
	// path for deepSamples.
	deepQueueMin   = 100_000 // microseconds
	deepQueueTrips = 3
	deepSamples    = 5

	// bbrTime is how long BBR is used before the system's algorithm is tried again.
	bbrTime = time.Minute
)

// congestionChoice decides when a connection uses BBR. BBR ignores loss, and so starves other users
// of a line with a short queue. It is therefore used only in the two cases in which cubic does harm:
//
//   - Packets are lost although the round trip shows no queue. Cubic takes each loss for congestion,
//     and leaves most of the line unused.
//   - The queue is deep. Cubic fills it, which delays all traffic and keeps a later upload from
//     getting its share. BBR keeps about one round trip of data in the queue.
type congestionChoice struct {
	retransmitted uint32 // the connection's total, at the last sample
	wasEmpty      bool   // the queue, at the last sample
	evidence      int    // samples with a loss and an empty queue, less those with a loss and a queue
	deep          int    // samples in a row with waiting data and a deep queue
	bbrUntil      time.Time
}

// wantsBBR takes one sample.
func (c *congestionChoice) wantsBBR(info *unix.TCPInfo, now time.Time) bool {
	lost := info.Total_retrans != c.retransmitted
	c.retransmitted = info.Total_retrans
	if now.Before(c.bbrUntil) {
		return true
	}

	// Jitter and delayed acknowledgements raise the mean round trip together with its deviation,
	// whereas a queue raises only the mean.
	jitter := 2000 + int64(info.Rttvar)*3/2 // microseconds
	emptyTrip, waiting := int64(info.Min_rtt), info.Notsent_bytes > 0
	queue := int64(info.Rtt) - emptyTrip
	empty := queue <= emptyTrip/8+jitter

	// A retransmission follows the loss by a round trip, so the previous sample counts too.
	switch {
	case lost && waiting && empty && c.wasEmpty:
		c.evidence++
	case lost && !empty:
		c.evidence = max(0, c.evidence-1)
	}
	c.wasEmpty = empty

	c.deep++
	if !waiting || queue < max(deepQueueMin, deepQueueTrips*emptyTrip) {
		c.deep = 0
	}

	if c.evidence < randomLosses && c.deep < deepSamples {
		return false
	}

	*c = congestionChoice{retransmitted: c.retransmitted, bbrUntil: now.Add(bbrTime)}
	return true
}

// chooseCongestionLocked switches between the system's algorithm and BBR. Any process may select
// BBR once the module tcp_bbr is loaded. Without the module, the connection stays as it is.
func (s *socket) chooseCongestionLocked(info *unix.TCPInfo) {
	wanted := s.mu.congestion.wantsBBR(info, time.Now())
	if wanted == (s.mu.algorithm != "") {
		return
	}

	control(s, func(fd int) {
		next := s.mu.algorithm
		s.mu.algorithm = ""
		if wanted {
			name, _ := unix.GetsockoptString(fd, unix.IPPROTO_TCP, unix.TCP_CONGESTION)
			s.mu.algorithm = strings.TrimRight(name, "\x00")
			next = "bbr"
		}
		_ = unix.SetsockoptString(fd, unix.IPPROTO_TCP, unix.TCP_CONGESTION, next)
	})
}
