package rpc

import (
	"math"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

func TestLineFigures(t *testing.T) {
	const empty = 40_000 // microseconds
	for name, tc := range map[string]struct {
		each unix.TCPInfo // the counters grow by these values in each second
		loss float64
		use  LineUse
	}{
		"idle":            {unix.TCPInfo{Rtt: empty, Bytes_sent: 1000}, 0, LineIdle},
		"idle and lossy":  {unix.TCPInfo{Rtt: empty, Bytes_sent: 1000, Bytes_retrans: 100}, 0.1, LineIdle},
		"late ACKs":       {unix.TCPInfo{Rtt: 2 * empty, Unacked: 1, Bytes_sent: 1000}, 0, LineIdle},
		"lossy":           {unix.TCPInfo{Rtt: empty, Unacked: 12, Notsent_bytes: 1, Bytes_sent: 1e5, Bytes_retrans: 1e3}, 0.01, LineLossy},
		"full, with loss": {unix.TCPInfo{Rtt: 2 * empty, Unacked: 90, Notsent_bytes: 1, Bytes_sent: 1e6, Bytes_retrans: 1e4}, 0.01, LineFull},
		"deep queue":      {unix.TCPInfo{Rtt: 50 * empty, Unacked: 900, Bytes_sent: 1e6}, 0, LineFull},
	} {
		var l Line
		busy, quiet := &laneConn{lane: &lane{node: new(prober)}}, &laneConn{lane: &lane{node: new(prober)}}
		for second := range uint64(100) {
			info := tc.each
			info.Min_rtt = empty
			info.Bytes_sent *= second
			info.Bytes_retrans *= second
			info.Bytes_acked = info.Bytes_sent - info.Bytes_retrans
			info.Bytes_received = 500 * second
			l.meter.add(map[*laneConn]*unix.TCPInfo{busy: &info, quiet: {Rtt: 9e6}}, time.Unix(int64(second), 0))
		}

		got := l.Figures()
		want := LineFigures{
			RoundTrip: time.Duration(tc.each.Rtt) * time.Microsecond,
			Loss:      got.Loss,
			Sent:      float64(tc.each.Bytes_sent - tc.each.Bytes_retrans),
			Received:  500,
			Use:       tc.use,
		}
		if got != want || math.Abs(got.Loss-tc.loss) > 1e-9 {
			t.Errorf("%s: %+v, want %+v with a loss of %v", name, got, want, tc.loss)
		}
	}
}

func TestUseOfAChangingLine(t *testing.T) {
	kinds := map[rune]lineSample{
		'.': {},
		'#': {acked: 1e6, unacked: true, waiting: true, queued: true},
		'x': {unacked: true, waiting: true},
	}

	for seconds, want := range map[string]LineUse{
		"..#":               LineStarting,
		"............###":   LineStarting,
		"............#.#":   LineIdle,
		"############xx":    LineFull,
		"############xxx":   LineStalled,
		"#####xxxxxxx###":   LineResumed,
		"xxxxxxx##########": LineFull,
	} {
		var samples []lineSample
		for i, kind := range seconds {
			sample := kinds[kind]
			sample.at = time.Unix(int64(i), 0)
			samples = append(samples, sample)
		}
		if got := useOf(samples, 0); got != want {
			t.Errorf("%s: use %d, want %d", seconds, got, want)
		}
	}
}

func TestNoLossIsShownOnLoopback(t *testing.T) {
	s := newSite(t)
	if err := s.put(s.group(true), 1<<10); err != nil {
		t.Fatal(err)
	}

	for _, lane := range s.line.mu.lanes {
		s.line.meter.add(map[*laneConn]*unix.TCPInfo{lane.conn.Load(): {Bytes_sent: 1000, Bytes_retrans: 250}}, time.Now())
	}
	if loss := s.line.Figures().Loss; loss != 0 || len(s.line.meter.samples) != 1 {
		t.Errorf("a loss of %v in %d samples", loss, len(s.line.meter.samples))
	}
}
