package address

import (
	"cmp"
	"context"
	"encoding/binary"
	"fmt"
	"net/netip"
	"slices"
	"time"

	"github.com/mdlayher/netlink"
	"golang.org/x/sys/unix"

	"github.com/weirstor/weir/target/backoff"
)

// MaxConnections is the largest number of connections that Connections lists and Reset handles.
const MaxConnections = 4096

const (
	resetRounds   = 4
	resetInterval = 350 * time.Millisecond // Linux answers one unexpected segment per connection in 500 ms
)

// Connection is a host's TCP connection to the service address.
type Connection struct {
	Port uint16         `json:"port"` // at the service address
	Host netip.AddrPort `json:"host"`
}

// Sizes of struct inet_diag_req_v2 and struct inet_diag_msg; see sock_diag(7).
const diagRequestSize, diagReplySize = 56, 72

// Connections lists the established connections at the service address, in a stable order.
func (s *Service) Connections() ([]Connection, error) {
	families := []uint8{unix.AF_INET6} // a wildcard listener has IPv4 connections on IPv6 sockets
	if s.addr.Is4() {
		families = append(families, unix.AF_INET)
	}

	var list []Connection
	for _, family := range families {
		header := []byte{0: family, 1: unix.IPPROTO_TCP, diagRequestSize - 1: 0}
		native.PutUint32(header[4:], 1<<unix.BPF_TCP_ESTABLISHED)
		replies, err := request(unix.NETLINK_SOCK_DIAG, unix.SOCK_DIAG_BY_FAMILY, netlink.Dump, header)
		if err != nil {
			return nil, fmt.Errorf("listing the connections at %s: %w", s.addr, err)
		}

		for _, m := range replies {
			if b := m.Data; len(b) >= diagReplySize && diagAddress(family, b[8:]) == s.addr {
				host := netip.AddrPortFrom(diagAddress(family, b[24:]), binary.BigEndian.Uint16(b[6:]))
				list = append(list, Connection{binary.BigEndian.Uint16(b[4:]), host})
			}
		}
	}

	slices.SortFunc(list, func(a, b Connection) int { return cmp.Or(cmp.Compare(a.Port, b.Port), a.Host.Compare(b.Host)) })
	return list[:min(len(list), MaxConnections)], nil
}

func diagAddress(family uint8, b []byte) netip.Addr {
	if family == unix.AF_INET {
		return netip.AddrFrom4([4]byte(b))
	}
	return netip.AddrFrom16([16]byte(b)).Unmap()
}

// Reset ends the connections that hosts had to the former holder of the address. A host that only
// waits for a reply would otherwise notice nothing until its timeout. Reset sends each host an
// empty ACK with a wrong sequence number. The host answers with the right one, and this machine's
// kernel, which does not know the connection, resets it. A connection that exists here is not
// affected.
//
// A stateful firewall drops that ACK, because it is outside the window. Reset therefore also sends
// a SYN-ACK, which Linux's connection tracking passes whatever its numbers are, and which a host
// must answer in the same way (RFC 5961, section 4.2).
//
// The address must be held. Reset repeats the segments for about a second, and returns the first
// error of the last round.
func (s *Service) Reset(ctx context.Context, list []Connection) (err error) {
	if len(list) == 0 {
		return nil
	}
	for round := range resetRounds {
		if round > 0 && backoff.Sleep(ctx, resetInterval) != nil {
			return ctx.Err()
		}
		err = s.sendEmptyACKs(list[:min(len(list), MaxConnections)])
	}
	return err
}

func (s *Service) sendEmptyACKs(list []Connection) error {
	fd, err := s.rawSocket(unix.IPPROTO_TCP)
	if err != nil {
		return err
	}
	defer func() { _ = unix.Close(fd) }()

	for _, c := range list {
		if c.Host.Addr().BitLen() != s.addr.BitLen() {
			err = cmp.Or(err, fmt.Errorf("%s cannot have a connection to %s", c.Host, s.addr))
			continue
		}
		send := func(flags byte) error { return unix.Sendto(fd, s.emptyACK(c, flags), 0, socketAddress(c.Host.Addr())) }
		_ = send(flagSYN | flagACK) // this machine's own firewall may refuse it
		if failed := send(flagACK); failed != nil {
			err = cmp.Or(err, fmt.Errorf("resetting the connection of %s: %w", c.Host, failed))
		}
	}

	return err
}

const flagSYN, flagACK = 0x02, 0x10

// emptyACK returns a TCP header (RFC 9293, section 3.1) whose sequence and acknowledgement numbers
// are 0.
func (s *Service) emptyACK(c Connection, flags byte) []byte {
	const size, window = 20, 1024
	segment := []byte{12: size / 4 << 4, 13: flags, size - 1: 0}
	binary.BigEndian.PutUint16(segment, c.Port)
	binary.BigEndian.PutUint16(segment[2:], c.Host.Port())
	binary.BigEndian.PutUint16(segment[14:], window)

	sum := uint32(unix.IPPROTO_TCP + size) // the pseudo-headers of IPv4 and IPv6 differ only in the addresses and in zeroes
	for word := range slices.Chunk(slices.Concat(s.addr.AsSlice(), c.Host.Addr().AsSlice(), segment), 2) {
		sum += uint32(binary.BigEndian.Uint16(word))
	}

	for sum > 0xffff {
		sum = sum>>16 + sum&0xffff
	}

	binary.BigEndian.PutUint16(segment[16:], ^uint16(sum))
	return segment
}

// rawSocket returns a socket that sends packets of an IP protocol from the service address.
func (s *Service) rawSocket(protocol int) (int, error) {
	fd, err := unix.Socket(int(s.family()), unix.SOCK_RAW|unix.SOCK_CLOEXEC|unix.SOCK_NONBLOCK, protocol)
	if err != nil {
		return 0, fmt.Errorf("opening a raw socket: %w", err)
	}
	if s.addr.Is6() { // a new address is tentative for a moment, even without duplicate address detection
		err = unix.SetsockoptInt(fd, unix.IPPROTO_IPV6, unix.IPV6_FREEBIND, 1)
	}
	if err == nil {
		err = unix.Bind(fd, socketAddress(s.addr))
	}

	if err != nil {
		_ = unix.Close(fd)
		return 0, fmt.Errorf("sending from %s: %w", s.addr, err)
	}

	return fd, nil
}

func socketAddress(a netip.Addr) unix.Sockaddr {
	if a.Is4() {
		return &unix.SockaddrInet4{Addr: a.As4()}
	}
	return &unix.SockaddrInet6{Addr: a.As16()}
}
