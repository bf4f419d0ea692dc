package drillnet

import (
	"net/netip"
	"slices"
)

// The parts of DHCP that the switch uses (RFC 2131 and RFC 2132).
const (
	dhcpServerPort = 67
	dhcpClientPort = 68
	dhcpOptions    = 240 // offset of the options, after the magic cookie
	dhcpCookie     = "\x63\x82\x53\x63"
	bootRequest    = 1
	bootReply      = 2

	optionPad       = 0
	optionMask      = 1
	optionRouter    = 3
	optionRequested = 50
	optionLeaseTime = 51
	optionType      = 53
	optionServer    = 54
	optionEnd       = 255

	dhcpDiscover = 1
	dhcpOffer    = 2
	dhcpRequest  = 3
	dhcpACK      = 5
	dhcpNAK      = 6

	leaseSeconds = 24 * 60 * 60
)

// dhcpMessage is a message from a client.
type dhcpMessage struct {
	kind      byte
	fixed     []byte     // the part before the options
	requested netip.Addr // the address that the client has or asks for, if any
}

func parseDHCP(b []byte) (dhcpMessage, bool) {
	if len(b) < dhcpOptions || b[0] != bootRequest || string(b[dhcpOptions-4:dhcpOptions]) != dhcpCookie {
		return dhcpMessage{}, false
	}

	m := dhcpMessage{fixed: b[:dhcpOptions]}
	if current := addrAt(b[12:]); !current.IsUnspecified() {
		m.requested = current
	}

	for rest := b[dhcpOptions:]; len(rest) >= 2 && rest[0] != optionEnd; {
		if rest[0] == optionPad {
			rest = rest[1:]
			continue
		}

		end := 2 + int(rest[1])
		if end > len(rest) {
			return dhcpMessage{}, false
		}

		switch value := rest[2:end]; {
		case rest[0] == optionType && len(value) == 1:
			m.kind = value[0]
		case rest[0] == optionRequested && len(value) == 4:
			m.requested = addrAt(value)
		}

		rest = rest[end:]
	}

	return m, true
}

// handleDHCP answers a DHCP client, and reports whether p was for a DHCP server. A server among the
// machines does not get it.
func (s *Switch) handleDHCP(in *port, p packet) bool {
	if p.protocol != protocolUDP || p.to.Port() != dhcpServerPort {
		return false
	}

	m, ok := parseDHCP(p.data)
	if !ok || m.kind != dhcpDiscover && m.kind != dhcpRequest {
		return true
	}
	if !in.lease.IsValid() {
		in.lease = s.chooseLease(in, m.requested)
	}

	client := MAC(m.fixed[28:])
	kind := byte(dhcpOffer)
	if m.kind == dhcpRequest {
		if kind = dhcpNAK; m.requested == in.lease {
			kind = dhcpACK
		}
	}

	from, to := netip.AddrPortFrom(routerOf(in.lease), dhcpServerPort), netip.AddrPortFrom(netip.AddrFrom4([4]byte{255, 255, 255, 255}), dhcpClientPort)
	in.send(packet{
		protocol: protocolUDP,
		from:     from,
		to:       to,
		data:     m.reply(kind, in.lease),
	}.frame(routerMAC, broadcastMAC))

	if kind == dhcpACK {
		s.learn(in, in.lease, client)
	}
	return true
}

// Leased reports whether the switch has assigned an address to a NIC of the machine.
func (s *Switch) Leased(machine string, address netip.Addr) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.ContainsFunc(s.ports, func(p *port) bool { return p.Machine == machine && p.lease == address })
}

// chooseLease tries to give a NIC the address that it has in production: an expected one, or the
// one that it remembers. Otherwise the address is from the range for network tests, 198.18.0.0/15.
func (s *Switch) chooseLease(in *port, requested netip.Addr) netip.Addr {
	candidates := append(slices.Clone(in.Expected), requested)
	if slices.Contains(in.Expected, requested) {
		candidates = slices.Insert(candidates, 0, requested)
	}

	for _, a := range candidates {
		taken := slices.ContainsFunc(s.ports, func(p *port) bool {
			_, has := p.addresses[a]
			return p != in && p.Network == in.Network && (has || p.lease == a)
		})
		if a.IsGlobalUnicast() && !taken {
			return a
		}
	}

	i := slices.Index(s.ports, in)
	return netip.AddrFrom4([4]byte{198, 18, byte(i), byte(2 + i>>8)}) // a subnet for each NIC
}

// routerOf returns the router for a lease, whose subnet is always a /24.
func routerOf(lease netip.Addr) netip.Addr {
	b := lease.As4()
	if b[3] == 1 {
		b[3] = 254
	} else {
		b[3] = 1
	}
	return netip.AddrFrom4(b)
}

func (m dhcpMessage) reply(kind byte, lease netip.Addr) []byte {
	b := make([]byte, dhcpOptions, 300)
	copy(b, m.fixed[:12])          // hardware type, transaction and flags
	copy(b[28:44], m.fixed[28:44]) // the client's hardware address
	copy(b[dhcpOptions-4:], dhcpCookie)
	b[0] = bootReply

	router := routerOf(lease).AsSlice()
	b = append(append(b, optionType, 1, kind, optionServer, 4), router...)
	if kind != dhcpNAK {
		copy(b[16:], lease.AsSlice())
		b = append(append(b, optionMask, 4, 255, 255, 255, 0, optionRouter, 4), router...)
		b = be.AppendUint32(append(b, optionLeaseTime, 4), leaseSeconds)
	}

	return append(b, optionEnd)[:cap(b)] // some clients need the minimum size of a BOOTP message
}
