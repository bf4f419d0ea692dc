package dial

import (
	"net"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

const (
	sampleInterval = 100 * time.Millisecond

	// Shorter writes start no sampling, so that an idle daemon seldom wakes up.
	sampledWriteMin = 1 << 10

	// The kernel accepts about as many unsent bytes as the peer acknowledges between two samples.
	// It would otherwise queue megabytes, which no later message can overtake.
	unsentBytesMin   = 32 << 10
	unsentBytesFirst = 128 << 10
)

// socket is a TCP connection that adapts to its path. While data is outstanding, it samples the
// kernel's TCP_INFO (tcp(7)) and sets its options accordingly.
type socket struct {
	net.Conn // not *net.TCPConn, whose ReadFrom would bypass Write
	raw      syscall.RawConn
	address  string // as it was dialed; "" for an accepted connection
	small    bool   // it was dialed with small segments

	writers atomic.Int32 // calls of Write in progress

	mu struct {
		sync.Mutex
		timer    *time.Timer
		sampling bool // timer is set
		written  bool // since the last sample

		acked      uint64 // bytes, at the last sample
		unsentMax  int
		congestion congestionChoice
		algorithm  string // the system's congestion control, while BBR replaces it
		greeting   greetingCheck
		stall      stallWatch
	}
}

// Accepted tunes a connection that a listener has returned, as TCP does for those that it opens.
func Accepted(conn net.Conn) net.Conn { return tune(conn, "", false) }

func tune(conn net.Conn, address string, small bool) net.Conn {
	tcp, ok := conn.(*net.TCPConn)
	if !ok {
		return conn
	}
	raw, err := tcp.SyscallConn()
	if err != nil {
		return conn
	}

	s := &socket{Conn: conn, raw: raw, address: address, small: small}
	s.limitUnsentLocked(unsentBytesFirst)
	return s
}

// SyscallConn implements syscall.Conn.
func (s *socket) SyscallConn() (syscall.RawConn, error) { return s.raw, nil }

func (s *socket) Write(p []byte) (int, error) {
	s.writers.Add(1)
	defer s.writers.Add(-1)

	s.mu.Lock()
	s.watchStallLocked()
	if len(p) >= sampledWriteMin {
		s.mu.written = true
		if !s.mu.sampling {
			s.mu.sampling = true
			s.mu.timer = time.AfterFunc(sampleInterval, s.sample)
		}
	}
	s.mu.Unlock()

	return s.Conn.Write(p)
}

// sample adapts the socket's options. It runs again until the socket is idle or closed.
func (s *socket) sample() {
	s.mu.Lock()
	defer s.mu.Unlock()

	info := Info(s)
	if info == nil {
		return
	}

	s.limitUnsentLocked(max(unsentBytesMin, int(info.Bytes_acked-s.mu.acked), s.mu.unsentMax/4*3))
	s.mu.acked = info.Bytes_acked
	s.chooseCongestionLocked(info)
	awaitsGreeting := s.checkGreetingLocked(info)

	s.mu.sampling = s.mu.written || info.Notsent_bytes > 0 || info.Unacked > 0 || awaitsGreeting
	s.mu.written = false
	if s.mu.sampling {
		s.mu.timer.Reset(sampleInterval)
	}
}

// limitUnsentLocked sets TCP_NOTSENT_LOWAT (Linux's ip-sysctl.rst). The bytes in flight, and
// therefore the rate, are not limited. After a failure, small messages only wait longer.
func (s *socket) limitUnsentLocked(bytes int) {
	if bytes == s.mu.unsentMax {
		return
	}
	s.mu.unsentMax = bytes
	_ = s.raw.Control(func(fd uintptr) { _ = unix.SetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_NOTSENT_LOWAT, bytes) })
}

// Info returns the kernel's figures for conn, or nil if conn is closed or is no TCP connection.
func Info(conn net.Conn) (info *unix.TCPInfo) {
	control(conn, func(fd int) {
		if found, err := unix.GetsockoptTCPInfo(fd, unix.IPPROTO_TCP, unix.TCP_INFO); err == nil {
			info = found
		}
	})
	return info
}

// Unacknowledged returns the bytes that were written to conn and that the peer has not acknowledged
// (SIOCOUTQ, tcp(7)), or 0 if the kernel cannot report them.
func Unacknowledged(conn net.Conn) (bytes int64) {
	control(conn, func(fd int) {
		if n, err := unix.IoctlGetInt(fd, unix.SIOCOUTQ); err == nil {
			bytes = int64(n)
		}
	})
	return bytes
}

// control calls f with the descriptor of conn, if conn has one and is open.
func control(conn net.Conn, f func(fd int)) {
	if secure, ok := conn.(interface{ NetConn() net.Conn }); ok { // a web proxy with TLS
		conn = secure.NetConn()
	}
	if socket, ok := conn.(syscall.Conn); ok {
		if raw, err := socket.SyscallConn(); err == nil {
			_ = raw.Control(func(fd uintptr) { f(int(fd)) })
		}
	}
}
