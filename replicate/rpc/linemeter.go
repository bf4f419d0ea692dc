package rpc

import (
	"slices"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"github.com/weirstor/weir/replicate/dial"
)

const (
	rateWindow = 5 * time.Second // for the rates
	lossWindow = time.Minute     // for the loss

	// From this share of lost bytes, loss can keep TCP from filling a line.
	harmfulLoss = 0.001

	// With fewer packets in flight, a longer round trip is due to delayed acknowledgements.
	queuedPacketsMin = 10

	// So many samples in a row show an outage, or that sending has begun.
	trendSamples = 3
)

// LineUse says what has held back the sending over a Line.
type LineUse int

const (
	LineIdle  LineUse = iota // most of the time, it would have taken more data
	LineLossy                // data was waiting because packets were lost, and not behind a queue
	LineFull                 // data was waiting for the line's rate

	LineStalled  // sent data is not being acknowledged
	LineResumed  // it was stalled seconds ago, so the rates are too low
	LineStarting // the measurement or the sending has only just begun
)

// LineFigures describe a Line as the kernel measures it (TCP_INFO, tcp(7)).
type LineFigures struct {
	RoundTrip      time.Duration // including queues; 0: there is no connection
	Loss           float64       // the fraction of the sent bytes that had to be sent again
	Sent, Received float64       // bytes per second that have arrived, with TLS
	Use            LineUse
	Local          bool // the busiest connection ends at a node on this computer
}

// lineSample is the activity of all connections between two calls of Line.Measure.
type lineSample struct {
	at     time.Time
	lasted time.Duration

	acked, received, sent, resent uint64 // bytes
	waiting, queued               bool   // data waited in the kernel; in the queue of a router
	unacked                       bool   // sent data waited for its acknowledgement

	roundTrip time.Duration // of the busiest connection
	local     bool          // likewise
}

// lineMeter keeps the samples of the last lossWindow.
type lineMeter struct {
	sync.Mutex
	previous map[*laneConn]*unix.TCPInfo
	samples  []lineSample // oldest first
}

// Measure takes a sample for Figures. Call it about once a second, from one goroutine.
func (l *Line) Measure() {
	current := make(map[*laneConn]*unix.TCPInfo)
	l.mu.Lock()
	for _, lane := range l.mu.lanes {
		if conn := lane.conn.Load(); conn != nil {
			if info := dial.Info(conn.socket); info != nil {
				current[conn] = info
			}
		}
	}
	l.mu.Unlock()

	l.meter.add(current, time.Now())
}

func (m *lineMeter) add(current map[*laneConn]*unix.TCPInfo, now time.Time) {
	m.Lock()
	defer m.Unlock()

	s := lineSample{at: now}
	if n := len(m.samples); n > 0 {
		s.lasted = now.Sub(m.samples[n-1].at)
	}

	var most uint64
	for conn, info := range current {
		before := m.previous[conn]
		if before == nil {
			before = new(unix.TCPInfo)
		}

		acked := info.Bytes_acked - before.Bytes_acked
		s.acked += acked
		s.received += info.Bytes_received - before.Bytes_received

		// On loopback, TCP sends again when a relay reads slowly. That says nothing about the line.
		if !conn.loopback {
			s.sent += info.Bytes_sent - before.Bytes_sent
			s.resent += info.Bytes_retrans - before.Bytes_retrans
		}

		const jitter = 2000 // microseconds
		s.unacked = s.unacked || info.Unacked > 0
		s.waiting = s.waiting || info.Notsent_bytes > 0
		if info.Unacked >= queuedPacketsMin && info.Rtt > info.Min_rtt+info.Min_rtt/8+jitter {
			s.queued = true
		}

		// The round trip of a quiet connection is out of date.
		if acked >= most {
			most = acked
			s.roundTrip = time.Duration(info.Rtt) * time.Microsecond
			s.local = conn.lane.node.local.Load()
		}
	}

	m.previous = current
	m.samples = append(slices.DeleteFunc(m.samples, func(old lineSample) bool { return now.Sub(old.at) >= lossWindow }), s)
}

// Figures summarizes the recent samples of Measure.
func (l *Line) Figures() LineFigures {
	l.meter.Lock()
	defer l.meter.Unlock()

	samples := l.meter.samples
	if len(samples) == 0 {
		return LineFigures{Use: LineStarting}
	}

	last := samples[len(samples)-1]
	out := LineFigures{RoundTrip: last.roundTrip, Local: last.local}

	var sent, resent, acked, received uint64
	var lasted time.Duration
	for _, s := range samples {
		sent += s.sent
		resent += s.resent
		if last.at.Sub(s.at) < rateWindow {
			acked += s.acked
			received += s.received
			lasted += s.lasted
		}
	}

	out.Loss = float64(resent) / float64(max(sent, 1))
	if lasted > 0 {
		out.Sent, out.Received = float64(acked)/lasted.Seconds(), float64(received)/lasted.Seconds()
	}
	out.Use = useOf(samples, out.Loss)
	return out
}

// useOf judges the samples of the last two rateWindows.
func useOf(samples []lineSample, loss float64) LineUse {
	var all, busy, queued int
	var busyInARow, silentInARow int
	stalled := false
	for _, s := range samples {
		if samples[len(samples)-1].at.Sub(s.at) >= 2*rateWindow {
			continue
		}
		all++
		if s.waiting || s.queued {
			busy++
			busyInARow++
		} else {
			busyInARow = 0
		}
		if s.queued {
			queued++
		}

		if s.unacked && s.acked == 0 {
			silentInARow++
		} else {
			silentInARow = 0
		}
		stalled = stalled || silentInARow >= trendSamples
	}

	justBegun := all == len(samples) || busyInARow >= trendSamples
	switch {
	case silentInARow >= trendSamples:
		return LineStalled
	case stalled:
		return LineResumed
	case 2*busy < all && justBegun:
		return LineStarting
	case 2*busy < all:
		return LineIdle
	case loss >= harmfulLoss && 2*queued < busy:
		return LineLossy
	}
	return LineFull
}
