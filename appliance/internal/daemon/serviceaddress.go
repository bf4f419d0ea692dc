package daemon

import (
	"context"
	"fmt"
	"net"
	"net/netip"
	"syscall"

	"golang.org/x/sys/unix"
)

// listenUnassigned opens a TCP port at an address that the machine need not have yet.
func listenUnassigned(name string, at netip.AddrPort) (net.Listener, error) {
	config := net.ListenConfig{Control: func(_, _ string, c syscall.RawConn) (err error) {
		if failed := c.Control(func(fd uintptr) { err = unix.SetsockoptInt(int(fd), unix.IPPROTO_IP, unix.IP_FREEBIND, 1) }); failed != nil {
			return failed
		}
		return err
	}}
	l, err := config.Listen(context.Background(), "tcp", at.String())
	if err != nil {
		return nil, inUse(fmt.Sprintf("%s at the service address", name), err)
	}
	return l, nil
}

// ListenAlsoAt makes a server that listens on list reachable at the service address of a pair, on
// the port of its first listener. It returns the server's address there, and a new listener unless
// one in list covers that address. name identifies the server in errors.
func ListenAlsoAt(name string, list []net.Listener, service netip.Addr) (at netip.AddrPort, extra net.Listener, err error) {
	for _, l := range list {
		tcp, ok := l.Addr().(*net.TCPAddr)
		if !ok {
			continue
		}
		ip, port := tcp.AddrPort().Addr().Unmap(), tcp.AddrPort().Port()
		if ip == service || ip == netip.IPv6Unspecified() || ip == netip.IPv4Unspecified() && service.Is4() {
			return netip.AddrPortFrom(service, port), nil, nil
		}
		if !at.IsValid() {
			at = netip.AddrPortFrom(service, port)
		}
	}

	if at.IsValid() {
		extra, err = listenUnassigned(name, at)
	}
	return at, extra, err
}
