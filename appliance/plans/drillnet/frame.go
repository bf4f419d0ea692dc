package drillnet

import (
	"encoding/binary"
	"net/netip"
	"slices"
)

// MAC is an Ethernet address.
type MAC [6]byte

var (
	broadcastMAC = MAC{0xff, 0xff, 0xff, 0xff, 0xff, 0xff}
	// routerMAC is constant, so that the guests' ARP caches stay valid when a run resumes with a
	// new switch.
	routerMAC = MAC{0x02, 'W', 'E', 'I', 'R', 0}

	be = binary.BigEndian
)

const (
	ethernetHeader = 14
	typeIPv4       = 0x0800
	typeARP        = 0x0806

	arpRequest = 1
	arpReply   = 2

	protocolICMP = 1
	protocolTCP  = 6
	protocolUDP  = 17

	icmpEchoRequest = 8

	flagSYN = 0x02
	flagRST = 0x04
	flagACK = 0x10
)

type frame struct {
	to, from  MAC
	etherType uint16
	payload   []byte
}

func parseFrame(b []byte) (frame, bool) {
	if len(b) < ethernetHeader {
		return frame{}, false
	}
	return frame{to: MAC(b), from: MAC(b[6:]), etherType: be.Uint16(b[12:]), payload: b[ethernetHeader:]}, true
}

func (f frame) bytes() []byte {
	return slices.Concat(f.to[:], f.from[:], be.AppendUint16(nil, f.etherType), f.payload)
}

// arp is an ARP packet for IPv4 over Ethernet (RFC 826).
type arp struct {
	operation            uint16
	senderMAC, targetMAC MAC
	sender, target       netip.Addr
}

const arpPrefix = "\x00\x01\x08\x00\x06\x04"

func parseARP(b []byte) (arp, bool) {
	if len(b) < 28 || string(b[:6]) != arpPrefix {
		return arp{}, false
	}
	return arp{
		operation: be.Uint16(b[6:]),
		senderMAC: MAC(b[8:]),
		sender:    addrAt(b[14:]),
		targetMAC: MAC(b[18:]),
		target:    addrAt(b[24:]),
	}, true
}

func (a arp) frame(to MAC) []byte {
	payload := slices.Concat(be.AppendUint16([]byte(arpPrefix), a.operation), a.senderMAC[:], a.sender.AsSlice(), a.targetMAC[:], a.target.AsSlice())
	return frame{to: to, from: a.senderMAC, etherType: typeARP, payload: payload}.bytes()
}

func addrAt(b []byte) netip.Addr { return netip.AddrFrom4([4]byte(b)) }

// packet is an IPv4 packet (RFC 791) with the fields of its TCP, UDP or ICMP header.
type packet struct {
	protocol byte           // 0 if the packet does not have a whole header of one of these protocols
	from, to netip.AddrPort // the ports are 0 except for TCP and UDP
	seq, ack uint32         // TCP
	flags    byte           // TCP
	icmpType byte
	data     []byte // UDP
}

func parsePacket(b []byte) (packet, bool) {
	if len(b) < 20 || b[0]>>4 != 4 {
		return packet{}, false
	}

	header, total := int(b[0]&0xf)*4, int(be.Uint16(b[2:]))
	if header < 20 || total < header || total > len(b) {
		return packet{}, false
	}

	var p packet
	var fromPort, toPort uint16
	switch protocol, body := b[9], b[header:total]; {
	case be.Uint16(b[6:])&0x1fff != 0: // a later fragment
	case protocol == protocolTCP && len(body) >= 20:
		p = packet{protocol: protocol, seq: be.Uint32(body[4:]), ack: be.Uint32(body[8:]), flags: body[13]}
		fromPort, toPort = be.Uint16(body), be.Uint16(body[2:])
	case protocol == protocolUDP && len(body) >= 8:
		p = packet{protocol: protocol, data: body[8:]}
		fromPort, toPort = be.Uint16(body), be.Uint16(body[2:])
	case protocol == protocolICMP && len(body) >= 8:
		p = packet{protocol: protocol, icmpType: body[0]}
	}

	p.from, p.to = netip.AddrPortFrom(addrAt(b[12:]), fromPort), netip.AddrPortFrom(addrAt(b[16:]), toPort)
	return p, true
}

// frame encodes a TCP or UDP packet.
func (p packet) frame(from, to MAC) []byte {
	body := be.AppendUint16(be.AppendUint16(nil, p.from.Port()), p.to.Port())
	sumOffset := 6
	if p.protocol == protocolTCP {
		body = be.AppendUint32(be.AppendUint32(body, p.seq), p.ack)
		body, sumOffset = append(body, 5<<4, p.flags, 0xff, 0xff, 0, 0, 0, 0), 16
	} else {
		body = append(append(be.AppendUint16(body, uint16(8+len(p.data))), 0, 0), p.data...)
	}

	addresses := slices.Concat(p.from.Addr().AsSlice(), p.to.Addr().AsSlice())
	pseudoHeader := slices.Concat(addresses, be.AppendUint16([]byte{0, p.protocol}, uint16(len(body))))
	be.PutUint16(body[sumOffset:], checksum(slices.Concat(pseudoHeader, body)))

	header := slices.Concat(be.AppendUint16([]byte{0x45, 0}, uint16(20+len(body))), []byte{0, 0, 0x40, 0, 64, p.protocol, 0, 0}, addresses)
	be.PutUint16(header[10:], checksum(header))
	return frame{to: to, from: from, etherType: typeIPv4, payload: append(header, body...)}.bytes()
}

// checksum is the Internet checksum (RFC 1071).
func checksum(b []byte) uint16 {
	var sum uint32
	for i, c := range b {
		sum += uint32(c) << (8 * (1 - i%2))
	}
	for sum > 0xffff {
		sum = sum>>16 + sum&0xffff
	}
	return ^uint16(sum)
}
