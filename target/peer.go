package target

import (
	"errors"
	"fmt"
	"net"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

const (
	peerAsked   = 10 * time.Second // silence after which the kernel asks a peer for a sign of life
	peerAgain   = 5 * time.Second  // between questions
	patienceMin = 5 * time.Second  // a busy host may answer that late
)

// WatchPeer makes the kernel end conn when the peer's host has not answered for about limit, at least 5 s: neither to data
// nor, on an idle connection, to keepalive probes. A peer that answers, but has no room for data during that time, is cut
// off too. Without it, data on its way to a host that has died keeps a connection for a quarter of an hour (tcp(7),
// tcp_retries2), for no probes are sent meanwhile. Connections that are not TCP are left as they are.
func WatchPeer(conn net.Conn, limit time.Duration) error {
	c, ok := conn.(*net.TCPConn)
	if !ok {
		return nil
	}
	limit = max(limit, patienceMin)
	alive := net.KeepAliveConfig{Enable: true, Idle: peerAsked, Interval: peerAgain, Count: max(1, int((limit-peerAsked)/peerAgain))}
	raw, err := c.SyscallConn()
	if err != nil {
		return fmt.Errorf("watch peer: %w", err)
	}
	var set error
	err = raw.Control(func(fd uintptr) {
		set = unix.SetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_USER_TIMEOUT, int(limit.Milliseconds()))
	})
	if err = errors.Join(err, set, c.SetKeepAliveConfig(alive)); err != nil {
		return fmt.Errorf("watch peer: %w", err)
	}
	return nil
}

// HungUp reports whether the peer of conn has closed it, also while some of what it sent before is not read.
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
		return true // closed here
	}
	return left
}

// SocketHungUp is HungUp for the descriptor of a socket.
func SocketHungUp(fd int) bool {
	p := [1]unix.PollFd{{Fd: int32(fd), Events: unix.POLLRDHUP}}
	n, err := unix.Poll(p[:], 0)
	return err == nil && n > 0
}

// SilenceMin is more than a host that lives is silent on a connection of WatchPeer.
const SilenceMin = peerAsked + 2*peerAgain

// SocketSilence is for how long nothing has come from the peer's host, not even an answer to a keepalive probe; 0 if the socket
// is not one of WatchPeer, so that nobody asks.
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
