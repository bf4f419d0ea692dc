package dial

import (
	"context"
	"net"
	"slices"
	"sync"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// SmallMTU is the size of the largest packet on a path that drops large packets. Every link that
// carries IPv6 must pass it (RFC 8200, section 5).
const SmallMTU = 1280

const (
	smallSegmentBytes = SmallMTU - 60 // less the headers of IPv6 and TCP

	// smallSegmentsTime is how long new connections use small segments before large ones are tried
	// again.
	smallSegmentsTime = time.Hour

	// A greeting counts as lost after this many retransmission timeouts in a row, or if only a
	// later part of the answer has arrived for this many samples.
	greetingTimeouts   = 3
	greetingGapSamples = 30
)

// narrowPaths maps each address whose path seems to drop large packets to its narrowPath.
var narrowPaths sync.Map

type narrowPath struct {
	until     time.Time
	confirmed bool // a greeting in small segments was answered
}

// NarrowPaths returns the addresses that this process reaches only with packets of SmallMTU.
func NarrowPaths() (addresses []string) {
	for address, path := range narrowPaths.Range {
		if path.(narrowPath).confirmed {
			addresses = append(addresses, address.(string))
		}
	}
	slices.Sort(addresses)
	return addresses
}

// Direct opens a tuned connection to addr without a web proxy.
func Direct(ctx context.Context, addr string) (net.Conn, error) {
	var dialer net.Dialer
	path, found := narrowPaths.Load(addr)
	small := found && time.Now().Before(path.(narrowPath).until)
	if small {
		// Before the connect, the option also limits the segments that the peer sends.
		dialer.Control = func(_, _ string, raw syscall.RawConn) error {
			return raw.Control(func(fd uintptr) {
				_ = unix.SetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_MAXSEG, smallSegmentBytes)
			})
		}
	}

	conn, err := dialer.DialContext(ctx, "tcp", addr)
	if err != nil {
		return nil, err
	}
	return tune(conn, addr, small), nil
}

// greetingCheck detects a path that drops large packets without an ICMP message (RFC 2923, section
// 2.1). Such a path passes the TCP handshake, but not the first messages of TLS, which fill a
// packet in each direction.
type greetingCheck struct {
	samples  int
	gaps     int  // samples in which only a later part of the answer had arrived
	finished bool // the greeting was answered or lost
	lost     bool
}

// checkGreetingLocked closes a connection whose greeting is lost, because the size of its segments
// cannot be changed any more. It reports whether further samples are needed.
func (s *socket) checkGreetingLocked(info *unix.TCPInfo) (waiting bool) {
	check := &s.mu.greeting
	if s.address == "" || check.finished {
		return false
	}

	if info.Bytes_received > 0 {
		check.finished = true
		s.noteAnswer()
		return false
	}

	check.samples++
	if info.Rcv_ooopack > 0 {
		check.gaps++
	}
	if info.Retransmits < greetingTimeouts && check.gaps < greetingGapSamples {
		return check.samples < 2*greetingGapSamples
	}

	check.finished = true
	if s.small { // the size was not the cause
		narrowPaths.Delete(s.address)
		return false
	}

	check.lost = true
	narrowPaths.Store(s.address, narrowPath{until: time.Now().Add(smallSegmentsTime)})
	_ = s.Close() // the caller's handshake fails, and it connects again
	return false
}

// noteAnswer records what the answer to a greeting has shown about the path.
func (s *socket) noteAnswer() {
	found, ok := narrowPaths.Load(s.address)
	switch {
	case ok && s.small:
		narrowPaths.Store(s.address, narrowPath{until: found.(narrowPath).until, confirmed: true})
	case ok:
		narrowPaths.Delete(s.address)
	}
}

// lostGreeting reports whether conn was closed so that it can be opened with small segments.
func lostGreeting(conn net.Conn) bool {
	s, ok := conn.(*socket)
	if !ok {
		return false
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.mu.greeting.lost
}
