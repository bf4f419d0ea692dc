package address

import (
	"encoding/binary"
	"errors"
	"net/netip"
	"slices"
	"time"

	"github.com/mdlayher/netlink"
	"golang.org/x/sys/unix"
)

// lifetime is how long the kernel keeps the address after a renewal.
const lifetime = 2 * time.Second

var native = binary.NativeEndian

// request sends one netlink message, which consists of a fixed header and attributes, and returns
// the replies.
func request(protocol int, typ netlink.HeaderType, flags netlink.HeaderFlags, header []byte, attrs ...netlink.Attribute) ([]netlink.Message, error) {
	encoded, err := netlink.MarshalAttributes(attrs)
	if err != nil {
		return nil, err
	}
	conn, err := netlink.Dial(protocol, nil)
	if err != nil {
		return nil, err
	}
	defer func() { _ = conn.Close() }()
	return conn.Execute(netlink.Message{Header: netlink.Header{Type: typ, Flags: netlink.Request | flags}, Data: slices.Concat(header, encoded)})
}

// attributes returns the attributes of a message by type, or nil if the message is malformed.
func attributes(m netlink.Message, headerSize int) map[uint16][]byte {
	if len(m.Data) < headerSize {
		return nil
	}

	list, err := netlink.UnmarshalAttributes(m.Data[headerSize:])
	if err != nil {
		return nil
	}

	byType := make(map[uint16][]byte, len(list))
	for _, a := range list {
		byType[a.Type] = a.Data
	}

	return byType
}

// assignment is an address of a local interface.
type assignment struct {
	addr     netip.Addr
	index    int
	expiring bool // it has no more than lifetime left, so it was added by this package
}

func listAddresses(family uint8) ([]assignment, error) {
	replies, err := request(unix.NETLINK_ROUTE, unix.RTM_GETADDR, netlink.Dump, []byte{0: family, unix.SizeofIfAddrmsg - 1: 0})
	var list []assignment
	for _, m := range replies {
		attrs := attributes(m, unix.SizeofIfAddrmsg)
		addr, ok := netip.AddrFromSlice(attrs[unix.IFA_LOCAL])
		if !ok {
			addr, ok = netip.AddrFromSlice(attrs[unix.IFA_ADDRESS])
		}
		if times := attrs[unix.IFA_CACHEINFO]; ok && len(times) >= unix.SizeofIfaCacheinfo {
			list = append(list, assignment{addr, int(native.Uint32(m.Data[4:])), native.Uint32(times[4:]) <= uint32(lifetime/time.Second)})
		}
	}

	return list, err
}

// changeAddress sends a struct ifaddrmsg for the service address.
func (s *Service) changeAddress(typ netlink.HeaderType, flags netlink.HeaderFlags, attrs ...netlink.Attribute) error {
	iface, err := s.link()
	if err != nil {
		return err
	}
	header := []byte{s.family(), byte(s.addr.BitLen()), 0, unix.RT_SCOPE_UNIVERSE}
	if s.addr.Is6() {
		header[2] = unix.IFA_F_NODAD // the former holder may still have the address
	}
	attrs = append(attrs, netlink.Attribute{Type: unix.IFA_LOCAL, Data: s.addr.AsSlice()})
	_, err = request(unix.NETLINK_ROUTE, typ, netlink.Acknowledge|flags, native.AppendUint32(header, uint32(iface.Index)), attrs...)
	return err
}

// renew adds the address, or restarts its lifetime. Its preferred lifetime is 0, so that IPv6 does
// not choose it as a source.
func (s *Service) renew() error {
	times := make([]byte, unix.SizeofIfaCacheinfo)
	native.PutUint32(times[4:], uint32(lifetime/time.Second))
	return s.changeAddress(unix.RTM_NEWADDR, netlink.Create|netlink.Replace, netlink.Attribute{Type: unix.IFA_CACHEINFO, Data: times})
}

func (s *Service) remove() error {
	if err := s.changeAddress(unix.RTM_DELADDR, 0); !errors.Is(err, unix.EADDRNOTAVAIL) {
		return err
	}
	return nil
}
