package drillnet

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"syscall"
)

// Tunnel has the addresses of the two ends of a NIC's UDP tunnel.
type Tunnel struct {
	Switch  netip.AddrPort
	Machine netip.AddrPort
}

// sockets is the switch's end of a tunnel.
type sockets struct {
	conn     *net.UDPConn
	reserved *net.UDPConn // keeps other programs from taking the machine's port; nil for a machine that already runs
}

// openTunnel opens the switch's end of t. If t is zero, it chooses two free ports.
func openTunnel(t Tunnel) (s sockets, _ Tunnel, err error) {
	if t == (Tunnel{}) {
		t.Switch = netip.AddrPortFrom(netip.AddrFrom4([4]byte{127, 0, 0, 1}), 0)
		if s.reserved, err = reserve(t.Switch); err != nil {
			return s, t, err
		}
		t.Machine = s.reserved.LocalAddr().(*net.UDPAddr).AddrPort()
	} else if !t.Switch.Addr().IsLoopback() || !t.Machine.Addr().IsLoopback() {
		return s, t, fmt.Errorf("the tunnel from %s to %s is not on the loopback interface", t.Machine, t.Switch)
	}

	if s.conn, err = net.DialUDP("udp4", net.UDPAddrFromAddrPort(t.Switch), net.UDPAddrFromAddrPort(t.Machine)); err != nil {
		s.close()
		return s, t, err
	}

	t.Switch = s.conn.LocalAddr().(*net.UDPAddr).AddrPort()
	return s, t, nil
}

// reserve binds a free port that QEMU can bind too, because it sets SO_REUSEADDR. The option is set
// only after the bind, since the kernel might otherwise choose the port of another machine. The
// socket is connected to itself, so it takes none of QEMU's frames.
func reserve(address netip.AddrPort) (*net.UDPConn, error) {
	conn, err := net.ListenUDP("udp4", net.UDPAddrFromAddrPort(address))
	if err != nil {
		return nil, err
	}

	self := &syscall.SockaddrInet4{Addr: address.Addr().As4(), Port: conn.LocalAddr().(*net.UDPAddr).Port}
	raw, err := conn.SyscallConn()
	if err == nil {
		var optionErr error
		err = raw.Control(func(fd uintptr) {
			optionErr = syscall.Connect(int(fd), self)
			if optionErr == nil {
				optionErr = syscall.SetsockoptInt(int(fd), syscall.SOL_SOCKET, syscall.SO_REUSEADDR, 1)
			}
		})
		err = errors.Join(err, optionErr)
	}

	if err != nil {
		conn.Close()
		return nil, err
	}

	return conn, nil
}

// receive passes each frame to handle, which must not keep it, until the sockets are closed.
func (s sockets) receive(handle func([]byte)) {
	buf := make([]byte, 1<<16)
	for {
		// Other errors report that a frame was sent while the machine was not running.
		if n, err := s.conn.Read(buf); err == nil {
			handle(buf[:n])
		} else if errors.Is(err, net.ErrClosed) {
			return
		}
	}
}

// send drops the frame if the machine is not running, as a cable would.
func (s sockets) send(frame []byte) { _, _ = s.conn.Write(frame) }

func (s sockets) close() {
	for _, conn := range []*net.UDPConn{s.conn, s.reserved} {
		if conn != nil {
			conn.Close()
		}
	}
}
