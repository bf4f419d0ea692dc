package target

import (
	"fmt"
	"net"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

const (
	keepaliveIdle     = 10 * time.Second // idle time before the first keepalive probe
	keepaliveInterval = 5 * time.Second  // interval between keepalive probes
	peerTimeoutMin    = 5 * time.Second  // shortest timeout; a busy host may take this long to respond
)

// WatchPeer makes the kernel close conn when the peer has acknowledged neither data nor keepalive
// probes for about limit, which is raised to at least 5 s. A peer that responds but keeps its
// receive window closed for that long is disconnected too.
//
// Without this, unacknowledged data for a dead host keeps a connection open for about 15 minutes
// (tcp(7), tcp_retries2), because no probes are sent while data is outstanding. WatchPeer does
// nothing for connections other than TCP.
func WatchPeer(conn net.Conn, limit time.Duration) error {
	c, ok := conn.(*net.TCPConn)
	if !ok {
		return nil
	}

	limit = max(limit, peerTimeoutMin)
	alive := net.KeepAliveConfig{
		Enable:   true,
		Idle:     keepaliveIdle,
		Interval: keepaliveInterval,
		Count:    max(1, int((limit-keepaliveIdle)/keepaliveInterval)),
	}

	raw, err := c.SyscallConn()
	if err != nil {
		return fmt.Errorf("watch peer: %w", err)
	}

	var set error
	err = raw.Control(func(fd uintptr) {
		set = unix.SetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_USER_TIMEOUT, int(limit.Milliseconds()))
	})
	if err != nil {
		return fmt.Errorf("watch peer: %w", err)
	}
	if set != nil {
		return fmt.Errorf("watch peer: %w", set)
	}
	if err := c.SetKeepAliveConfig(alive); err != nil {
		return fmt.Errorf("watch peer: %w", err)
	}
	return nil
}

// HungUp reports whether the peer has closed conn, even if some of the data that it sent is still
// unread.
func HungUp(conn net.Conn) (left bool) {
	if c, ok := conn.(interface{ NetConn() net.Conn }); ok { // TLS
		conn = c.NetConn()
	}

	c, ok := conn.(syscall.Conn)
	if !ok {
		return false
	}

	raw, err := c.SyscallConn()
	if err != nil {
		return true
	}
	if err := raw.Control(func(fd uintptr) { left = SocketHungUp(int(fd)) }); err != nil {
		return true // conn was closed locally
	}
	return left
}

// SocketHungUp is HungUp for the descriptor of a socket.
func SocketHungUp(fd int) bool {
	p := [1]unix.PollFd{{Fd: int32(fd), Events: unix.POLLRDHUP}}
	n, err := unix.Poll(p[:], 0)
	return err == nil && n > 0
}

// SilenceMin is longer than a live host can stay silent on a connection that WatchPeer has
// configured.
const SilenceMin = keepaliveIdle + 2*keepaliveInterval

// SocketSilence returns the time since anything was received from the peer, including replies to
// keepalive probes. It returns 0 if WatchPeer has not configured the socket, because silence means
// nothing without probes.
func SocketSilence(fd int) time.Duration {
	if limit, err := unix.GetsockoptInt(fd, unix.IPPROTO_TCP, unix.TCP_USER_TIMEOUT); err != nil || limit == 0 {
		return 0
	}
	info, err := unix.GetsockoptTCPInfo(fd, unix.IPPROTO_TCP, unix.TCP_INFO)
	if err != nil {
		return 0
	}
	return time.Duration(min(info.Last_ack_recv, info.Last_data_recv)) * time.Millisecond
}
