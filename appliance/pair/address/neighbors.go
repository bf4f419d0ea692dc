package address

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"time"

	"github.com/mdlayher/netlink"
	"golang.org/x/sys/unix"

	"github.com/weirstor/weir/target/backoff"
	"github.com/weirstor/weir/target/errkind"
)

const (
	probeFor      = 1200 * time.Millisecond // covers two of the kernel's queries
	probeInterval = 50 * time.Millisecond
)

func isEthernet(iface *net.Interface) bool {
	return len(iface.HardwareAddr) == 6 && iface.Flags&net.FlagLoopback == 0
}

// announce updates the neighbor caches of the other machines on the link.
func (s *Service) announce() error {
	iface, err := s.link()
	switch {
	case err != nil || !isEthernet(iface):
		return err
	case s.addr.Is4():
		return s.sendGratuitousARP(iface)
	}
	return s.sendAdvertisement(iface)
}

// sendGratuitousARP broadcasts an ARP announcement (RFC 5227, section 2.3).
func (s *Service) sendGratuitousARP(iface *net.Interface) error {
	fd, err := unix.Socket(unix.AF_PACKET, unix.SOCK_DGRAM|unix.SOCK_CLOEXEC|unix.SOCK_NONBLOCK, 0)
	if err != nil {
		return fmt.Errorf("opening a packet socket: %w", err)
	}
	defer func() { _ = unix.Close(fd) }()

	const ethernetIPv4Request = "\x00\x01\x08\x00\x06\x04\x00\x01"
	packet := slices.Concat([]byte(ethernetIPv4Request), iface.HardwareAddr, s.addr.AsSlice(), make([]byte, 6), s.addr.AsSlice())
	return unix.Sendto(fd, packet, 0, &unix.SockaddrLinklayer{
		Protocol: native.Uint16(binary.BigEndian.AppendUint16(nil, unix.ETH_P_ARP)),
		Ifindex:  iface.Index,
		Halen:    6,
		Addr:     [8]byte{0xff, 0xff, 0xff, 0xff, 0xff, 0xff},
	})
}

// sendAdvertisement sends an unsolicited neighbor advertisement to all nodes (RFC 4861, section
// 7.2.6). The kernel adds the checksum.
func (s *Service) sendAdvertisement(iface *net.Interface) error {
	fd, err := s.rawSocket(unix.IPPROTO_ICMPV6)
	if err != nil {
		return err
	}
	defer func() { _ = unix.Close(fd) }()
	if err := unix.SetsockoptInt(fd, unix.IPPROTO_IPV6, unix.IPV6_MULTICAST_HOPS, 255); err != nil {
		return err
	}
	const advertisement, override, targetLinkAddress = 136, 0x20, 2
	packet := slices.Concat([]byte{advertisement, 0, 0, 0, override, 0, 0, 0}, s.addr.AsSlice(), []byte{targetLinkAddress, 1}, iface.HardwareAddr)
	return unix.Sendto(fd, packet, 0, &unix.SockaddrInet6{Addr: netip.IPv6LinkLocalAllNodes().As16(), ZoneId: uint32(iface.Index)})
}

// CheckUnused returns an error if another machine on the link answers for the address. It takes
// about a second.
func (s *Service) CheckUnused(ctx context.Context) error {
	iface, err := s.link()
	if err != nil || !isEthernet(iface) {
		return err
	}

	// The header is a struct ndmsg. NTF_USE makes the kernel resolve the address.
	header := append(native.AppendUint32([]byte{s.family(), 0, 0, 0}, uint32(iface.Index)), 0, 0, unix.NTF_USE, 0)
	destination := netlink.Attribute{Type: unix.NDA_DST, Data: s.addr.AsSlice()}
	if _, err = request(unix.NETLINK_ROUTE, unix.RTM_DELNEIGH, netlink.Acknowledge, header, destination); err == nil || errors.Is(err, unix.ENOENT) {
		_, err = request(unix.NETLINK_ROUTE, unix.RTM_NEWNEIGH, netlink.Acknowledge|netlink.Create, header, destination)
	}

	for end := time.Now().Add(probeFor); err == nil && time.Now().Before(end); {
		var holder net.HardwareAddr
		if err = backoff.Sleep(ctx, probeInterval); err == nil {
			holder, err = s.neighbor(iface)
		}
		if holder != nil {
			return errkind.Conflict.Errorf("%s is in use by the machine with the MAC address %s; the service address must be an unused one", s.addr, holder)
		}
	}

	if err != nil {
		return fmt.Errorf("checking that %s is unused: %w", s.addr, err)
	}
	return nil
}

// neighbor returns the link address of the service address in the kernel's neighbor cache, or nil.
func (s *Service) neighbor(iface *net.Interface) (net.HardwareAddr, error) {
	replies, err := request(unix.NETLINK_ROUTE, unix.RTM_GETNEIGH, netlink.Dump, []byte{0: s.family(), unix.SizeofNdMsg - 1: 0})
	for _, m := range replies {
		attrs := attributes(m, unix.SizeofNdMsg)
		if bytes.Equal(attrs[unix.NDA_DST], s.addr.AsSlice()) && int(native.Uint32(m.Data[4:])) == iface.Index {
			return attrs[unix.NDA_LLADDR], nil
		}
	}
	return nil, err
}
