package drillnet

import (
	"cmp"
	"net/netip"
	"slices"
)

// maxAttempts limits the destinations that are recorded for each NIC and protocol, so that a flood
// of DNS queries cannot hide a TCP connection.
const maxAttempts = 32

// attempt is a destination that no machine had when a packet was sent to it.
type attempt struct {
	protocol byte
	to       netip.AddrPort
}

func (a attempt) String() string {
	switch a.protocol {
	case protocolUDP:
		return a.to.String() + "/udp"
	case protocolICMP:
		return a.to.Addr().String() + "/icmp"
	}
	return a.to.String()
}

// record notes the destination of a packet that starts an exchange.
func (in *port) record(p packet) {
	starts := p.protocol == protocolUDP ||
		p.protocol == protocolTCP && p.flags&(flagSYN|flagACK) == flagSYN ||
		p.protocol == protocolICMP && p.icmpType == icmpEchoRequest
	if !starts {
		return
	}

	a, count := attempt{p.protocol, p.to}, 0
	for _, earlier := range in.attempts {
		if earlier == a {
			return
		}
		if earlier.protocol == a.protocol {
			count++
		}
	}

	if count < maxAttempts {
		in.attempts = append(in.attempts, a)
	}
}

// Outside returns the destinations that a machine has tried to reach and that no attached machine
// has: ADDRESS:PORT for TCP, ADDRESS:PORT/udp and ADDRESS/icmp. TCP comes first, because a missing
// service most often shows there.
func (s *Switch) Outside(machine string) []string {
	s.mu.Lock()
	defer s.mu.Unlock()

	var attempts []attempt
	for _, p := range s.ports {
		if p.Machine == machine {
			attempts = append(attempts, p.attempts...)
		}
	}

	rank := map[byte]int{protocolTCP: 0, protocolUDP: 1, protocolICMP: 2}
	slices.SortStableFunc(attempts, func(a, b attempt) int { return cmp.Compare(rank[a.protocol], rank[b.protocol]) })

	var out []string
	for _, a := range attempts {
		expected := slices.ContainsFunc(s.ports, func(p *port) bool { return slices.Contains(p.Expected, a.to.Addr()) })
		if !expected && s.owner(a.to.Addr(), "") == nil && !slices.Contains(out, a.String()) {
			out = append(out, a.String())
		}
	}

	return out
}
