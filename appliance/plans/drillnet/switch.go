package drillnet

import (
	"fmt"
	"net/netip"
	"slices"
	"sync"
)

// maxAddresses limits the IPv4 addresses that the switch remembers for a NIC.
const maxAddresses = 256

// NIC describes a network interface of a machine.
type NIC struct {
	Machine string
	// Network names the Ethernet segment.
	Network string
	MAC     MAC
	// Expected are addresses that the NIC is thought to have. DHCP offers one of them.
	Expected []netip.Addr
	// Tunnel is zero, unless the machine already runs with a tunnel to an earlier switch.
	Tunnel Tunnel
}

// port is the switch's state for a NIC.
type port struct {
	NIC
	send      func(frame []byte)
	active    bool               // it has sent a frame
	addresses map[netip.Addr]MAC // from ARP and DHCP
	lease     netip.Addr
	held      frame // the latest packet whose destination is unknown
	heldFor   netip.Addr
	attempts  []attempt
}

// Switch connects the machines of one drill. The zero value is ready for use, and its methods may
// be called concurrently.
type Switch struct {
	receivers sync.WaitGroup

	mu         sync.Mutex
	sockets    []sockets
	ports      []*port
	probes     map[connection]*probe
	probeCount int
}

// Attach connects a NIC, and returns the tunnel to give to the hypervisor.
func (s *Switch) Attach(nic NIC) (Tunnel, error) {
	socks, tunnel, err := openTunnel(nic.Tunnel)
	if err != nil {
		return Tunnel{}, fmt.Errorf("cannot open a port of the drill's switch: %w", err)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	p := s.addPort(nic, socks.send)
	s.sockets = append(s.sockets, socks)
	s.receivers.Go(func() { socks.receive(func(b []byte) { s.handle(p, b) }) })
	return tunnel, nil
}

func (s *Switch) addPort(nic NIC, send func([]byte)) *port {
	p := &port{NIC: nic, send: send, addresses: map[netip.Addr]MAC{}}
	s.ports = append(s.ports, p)
	return p
}

// Close disconnects all NICs. It must not be called concurrently with Attach.
func (s *Switch) Close() {
	for _, socks := range s.sockets {
		socks.close()
	}
	s.receivers.Wait()
}

// Addresses returns the sorted IPv4 addresses that a machine has used, and whether it has sent any
// frame.
func (s *Switch) Addresses(machine string) (addresses []netip.Addr, active bool) {
	s.mu.Lock()
	defer s.mu.Unlock()

	for _, p := range s.ports {
		if p.Machine == machine {
			active = active || p.active
			for a := range p.addresses {
				addresses = append(addresses, a)
			}
		}
	}

	slices.SortFunc(addresses, netip.Addr.Compare)
	return slices.Compact(addresses), active
}

// handle processes a frame that arrived at a port.
func (s *Switch) handle(in *port, b []byte) {
	f, ok := parseFrame(b)
	if !ok {
		return
	}

	s.mu.Lock()
	defer s.mu.Unlock()

	in.active = true

	switch f.etherType {
	case typeARP:
		if a, ok := parseARP(f.payload); ok {
			s.handleARP(in, a)
		}
	case typeIPv4:
		p, ok := parsePacket(f.payload)
		switch {
		case !ok:
		case s.handleProbeReply(in, f, p), s.handleDHCP(in, p):
			return
		case f.to == routerMAC:
			s.route(in, f, p)
		}
	}

	if f.to != routerMAC {
		s.bridge(in, f.to, b)
	}
}

// bridge delivers a frame within its network. A frame for an address that is not that of a NIC goes
// to all of them.
func (s *Switch) bridge(in *port, to MAC, b []byte) {
	if i := slices.IndexFunc(s.ports, func(p *port) bool { return p.MAC == to && p.Network == in.Network }); i >= 0 {
		s.ports[i].send(b)
		return
	}
	for _, p := range s.ports {
		if p != in && p.Network == in.Network {
			p.send(b)
		}
	}
}

func (s *Switch) handleARP(in *port, a arp) {
	s.learn(in, a.sender, a.senderMAC)

	// A reply to an address probe or an announcement would make the guest give up its address (RFC
	// 5227).
	if a.operation != arpRequest || a.sender.IsUnspecified() || a.sender == a.target {
		return
	}

	if owner := s.owner(a.target, in.Network); owner == nil || owner.Network != in.Network {
		in.send(arp{
			operation: arpReply,
			senderMAC: routerMAC,
			sender:    a.target,
			targetMAC: a.senderMAC,
			target:    a.sender,
		}.frame(a.senderMAC))
	}
}

// learn records that a port has an address, and delivers the packets that were held for it.
func (s *Switch) learn(owner *port, address netip.Addr, mac MAC) {
	if _, known := owner.addresses[address]; address.IsUnspecified() || !known && len(owner.addresses) >= maxAddresses {
		return
	}

	for _, p := range s.ports {
		if p.Network == owner.Network {
			delete(p.addresses, address)
		}
		if p.heldFor == address {
			p.held.to, p.held.from = mac, routerMAC
			owner.send(p.held.bytes())
			p.held, p.heldFor = frame{}, netip.Addr{}
		}
	}

	owner.addresses[address] = mac
}

// owner returns the port that has an address, preferably on the given network, or nil.
func (s *Switch) owner(address netip.Addr, network string) (owner *port) {
	for _, p := range s.ports {
		if _, ok := p.addresses[address]; ok && (owner == nil || p.Network == network) {
			owner = p
		}
	}
	return owner
}

// route forwards a packet that was sent to the router. If the destination is unknown, it asks all
// other NICs for it.
func (s *Switch) route(in *port, f frame, p packet) {
	to := p.to.Addr()
	if !to.IsGlobalUnicast() {
		return
	}

	if owner := s.owner(to, in.Network); owner != nil {
		f.to, f.from = owner.addresses[to], routerMAC
		owner.send(f.bytes())
		return
	}

	in.record(p)
	f.payload = slices.Clone(f.payload)
	in.held, in.heldFor = f, to

	// The request is made in the sender's name, because the router has no address of its own. On
	// the sender's network, it must also have the sender's MAC address, or it would look like an
	// address conflict.
	for _, out := range s.ports {
		request := arp{operation: arpRequest, senderMAC: routerMAC, sender: p.from.Addr(), target: to}
		if out.Network == in.Network {
			request.senderMAC = f.from
		}
		if out.Machine != in.Machine {
			out.send(request.frame(broadcastMAC))
		}
	}
}
