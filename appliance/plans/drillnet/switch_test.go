package drillnet

import (
	"bytes"
	"context"
	"encoding/hex"
	"errors"
	"net"
	"net/netip"
	"slices"
	"syscall"
	"testing"
)

var addr, addrPort = netip.MustParseAddr, netip.MustParseAddrPort

// host is a NIC whose frames the test writes and reads directly.
type host struct {
	s       *Switch
	port    *port
	address netip.Addr
	inbox   chan []byte
}

func attach(s *Switch, name, network, address string, expected ...netip.Addr) *host {
	h := &host{s: s, address: addr(address), inbox: make(chan []byte, 1024)}
	nic := NIC{Machine: name, Network: network, MAC: MAC{0x52, 0x54, 0, 0, 0, byte(len(s.ports))}, Expected: expected}
	h.port = s.addPort(nic, func(b []byte) {
		select {
		case h.inbox <- bytes.Clone(b):
		default:
		}
	})
	return h
}

func (h *host) arp(operation uint16, sender, target netip.Addr) []byte {
	return arp{operation: operation, senderMAC: h.port.MAC, sender: sender, target: target}.frame(broadcastMAC)
}

func (h *host) syn(target string) packet {
	return packet{
		protocol: protocolTCP,
		from:     netip.AddrPortFrom(h.address, 40000),
		to:       addrPort(target),
		flags:    flagSYN,
	}
}

func (h *host) send(b []byte)     { h.s.handle(h.port, b) }
func (h *host) toRouter(p packet) { h.send(p.frame(h.port.MAC, routerMAC)) }

// expect checks the frames that the host has received since the previous call.
func (h *host) expect(t *testing.T, want ...[]byte) {
	t.Helper()
	var got [][]byte
	for len(h.inbox) > 0 {
		got = append(got, <-h.inbox)
	}
	if !slices.EqualFunc(got, want, bytes.Equal) {
		t.Fatalf("%s received\n%x, want\n%x", h.port.Machine, got, want)
	}
}

func TestChecksum(t *testing.T) {
	example, _ := hex.DecodeString("0001f203f4f5f6f7") // RFC 1071, section 3
	if got := checksum(example); got != ^uint16(0xddf2) {
		t.Errorf("checksum %#x", got)
	}
}

func TestARP(t *testing.T) {
	var s Switch
	db, web, other := attach(&s, "db", "a", "10.0.20.5"), attach(&s, "web", "a", "10.0.20.6"), attach(&s, "other", "b", "10.0.30.5")

	probe, announcement := db.arp(arpRequest, netip.IPv4Unspecified(), db.address), db.arp(arpRequest, db.address, db.address)
	db.send(probe)
	db.send(announcement)
	db.expect(t)
	web.expect(t, probe, announcement)

	forDB := web.arp(arpRequest, web.address, db.address)
	web.send(forDB)
	web.expect(t)
	db.expect(t, forDB)

	router := addr("10.0.20.1")
	web.send(web.arp(arpRequest, web.address, router))

	web.expect(t, arp{
		operation: arpReply,
		senderMAC: routerMAC,
		sender:    router,
		targetMAC: web.port.MAC,
		target:    web.address,
	}.frame(web.port.MAC))

	other.expect(t)
}

func TestRouting(t *testing.T) {
	var s Switch
	db, web := attach(&s, "db", "a", "10.0.20.5"), attach(&s, "web", "b", "10.0.30.11")
	attach(&s, "silent", "c", "10.0.40.2", addr("10.0.40.2"))

	syn := web.syn("10.0.20.5:5432")
	web.toRouter(syn)

	db.expect(t, arp{
		operation: arpRequest,
		senderMAC: routerMAC,
		sender:    web.address,
		target:    db.address,
	}.frame(broadcastMAC))

	db.send(db.arp(arpReply, db.address, web.address))
	db.expect(t, syn.frame(routerMAC, db.port.MAC))
	web.toRouter(syn)
	db.expect(t, syn.frame(routerMAC, db.port.MAC))

	for port := range uint16(1000) {
		web.toRouter(packet{protocol: protocolUDP, from: syn.from, to: netip.AddrPortFrom(addr("10.0.0.53"), 53+port)})
	}

	for _, target := range []string{"10.0.20.9:6379", "10.0.20.9:6379", "10.0.40.2:80", "224.0.0.1:80"} {
		web.toRouter(web.syn(target))
	}

	web.expect(t)
	if got := s.Outside("web"); len(got) != 1+maxAttempts || got[0] != "10.0.20.9:6379" || got[1] != "10.0.0.53:53/udp" {
		t.Errorf("outside the plan: %q", got)
	}
	if got := s.Outside("db"); got != nil {
		t.Errorf("db is said to have tried %q", got)
	}
}

func TestProbe(t *testing.T) {
	var s Switch
	db := attach(&s, "db", "a", "10.0.20.254")
	for _, c := range []struct {
		flags    byte
		ackError uint32
		want     error
	}{{flagSYN | flagACK, 0, nil}, {flagRST | flagACK, 0, ErrClosed}, {flagSYN | flagACK, 1, ErrNoAnswer}} {
		ctx, cancel := context.WithCancel(t.Context())
		result := make(chan error)
		go func() { result <- s.Probe(ctx, "db", addrPort("10.0.20.254:5432")) }()

		syn, _ := parsePacket((<-db.inbox)[ethernetHeader:])
		if source := syn.from.Addr(); source != addr("10.0.20.252") && source != addr("10.0.20.253") {
			t.Errorf("the probe comes from %s", source)
		}

		db.toRouter(packet{
			protocol: protocolTCP,
			from:     syn.to,
			to:       syn.from,
			ack:      syn.seq + 1 + c.ackError,
			flags:    c.flags,
		})

		if c.want == ErrNoAnswer {
			cancel()
		}
		if err := <-result; !errors.Is(err, c.want) {
			t.Errorf("flags %#x: %v, want %v", c.flags, err, c.want)
		}

		cancel()

		if c.want == nil {
			db.expect(t, packet{
				protocol: protocolTCP,
				from:     syn.from,
				to:       syn.to,
				seq:      syn.seq + 1,
				flags:    flagRST,
			}.frame(routerMAC, db.port.MAC))
		}
	}

	if got := s.Outside("db"); got != nil || len(s.probes) != 0 {
		t.Errorf("the probes have left %q and %v", got, s.probes)
	}
}

func (h *host) dhcpFrame(kind byte, requested string) []byte {
	b := make([]byte, dhcpOptions)
	b[0] = bootRequest
	copy(b[28:], h.port.MAC[:])
	copy(b[dhcpOptions-4:], dhcpCookie)

	b = append(b, optionPad, optionType, 1, kind)
	if requested != "" {
		b = append(append(b, optionRequested, 4), addr(requested).AsSlice()...)
	}

	return packet{
		protocol: protocolUDP,
		from:     addrPort("0.0.0.0:68"),
		to:       addrPort("255.255.255.255:67"),
		data:     b,
	}.frame(h.port.MAC, broadcastMAC)
}

func TestDHCP(t *testing.T) {
	var s Switch
	db, web, wiki := attach(&s, "db", "a", "0.0.0.0", addr("10.0.20.5")), attach(&s, "web", "a", "0.0.0.0"), attach(&s, "wiki", "a", "0.0.0.0")
	for i, c := range []struct {
		client    *host
		kind      byte
		requested string
		wantKind  byte
		want      string
	}{
		{db, dhcpRequest, "10.0.20.77", dhcpNAK, "0.0.0.0"},
		{db, dhcpDiscover, "", dhcpOffer, "10.0.20.5"},
		{db, dhcpRequest, "10.0.20.5", dhcpACK, "10.0.20.5"},
		{web, dhcpRequest, "10.0.20.6", dhcpACK, "10.0.20.6"},
		{wiki, dhcpDiscover, "10.0.20.5", dhcpOffer, "198.18.2.2"},
	} {
		c.client.send(c.client.dhcpFrame(c.kind, c.requested))
		reply, _ := parsePacket((<-c.client.inbox)[ethernetHeader:])
		if kind, got := reply.data[dhcpOptions+2], addrAt(reply.data[16:]); kind != c.wantKind || got != addr(c.want) {
			t.Errorf("message %d: reply of type %d for %s, want %d for %s", i, kind, got, c.wantKind, c.want)
		}
	}

	if !s.Leased("web", addr("10.0.20.6")) || s.Leased("wiki", addr("10.0.20.5")) {
		t.Error("the leases are reported wrongly")
	}
	if got, active := s.Addresses("db"); !active || !slices.Equal(got, []netip.Addr{addr("10.0.20.5")}) {
		t.Errorf("db has %v, active: %v", got, active)
	}
}

// TestTunnel binds the machine's end as QEMU does. A second switch then takes over the tunnel.
func TestTunnel(t *testing.T) {
	first := new(Switch)
	nic := NIC{Machine: "db", MAC: MAC{0x52, 0x54}}
	tunnel, err := first.Attach(nic)
	if err != nil {
		t.Fatal(err)
	}

	reuse := net.ListenConfig{Control: func(_, _ string, c syscall.RawConn) error {
		return c.Control(func(fd uintptr) { syscall.SetsockoptInt(int(fd), syscall.SOL_SOCKET, syscall.SO_REUSEADDR, 1) })
	}}

	machine, err := reuse.ListenPacket(t.Context(), "udp4", tunnel.Machine.String())
	if err != nil {
		t.Fatal(err)
	}
	defer machine.Close()

	stranger, err := net.ListenPacket("udp4", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer stranger.Close()

	exchange := func(s *Switch) {
		t.Helper()
		defer s.Close()

		request := arp{operation: arpRequest, senderMAC: nic.MAC, sender: addr("10.0.20.66"), target: addr("10.0.20.1")}
		stranger.WriteTo(request.frame(broadcastMAC), net.UDPAddrFromAddrPort(tunnel.Switch))
		request.sender = addr("10.0.20.5")
		machine.WriteTo(request.frame(broadcastMAC), net.UDPAddrFromAddrPort(tunnel.Switch))

		if _, _, err := machine.ReadFrom(make([]byte, 100)); err != nil {
			t.Fatal(err)
		}
		if got, _ := s.Addresses("db"); !slices.Equal(got, []netip.Addr{request.sender}) {
			t.Errorf("the switch has accepted frames from %v", got)
		}
	}

	exchange(first)

	second := new(Switch)
	nic.Tunnel = tunnel
	if _, err := second.Attach(nic); err != nil {
		t.Fatal(err)
	}

	exchange(second)
}

func FuzzFrames(f *testing.F) {
	h := attach(new(Switch), "db", "a", "10.0.20.5")
	syn := h.syn("10.0.20.6:80").frame(h.port.MAC, routerMAC)
	f.Add(syn, h.arp(arpReply, addr("10.0.20.6"), h.address))
	f.Add(h.dhcpFrame(dhcpDiscover, "10.0.20.5"), h.dhcpFrame(dhcpRequest, "10.0.20.5"))
	f.Add(h.arp(arpRequest, h.address, addr("10.0.20.1")), syn[:40])

	f.Fuzz(func(t *testing.T, first, second []byte) {
		var s Switch
		a, b, other := attach(&s, "a", "a", "10.0.20.5"), attach(&s, "b", "a", "10.0.20.6"), attach(&s, "other", "b", "10.0.30.5")
		a.send(first)
		b.send(second)
		a.send(second)
		s.Outside("a")
		for len(other.inbox) > 0 {
			if got, _ := parseFrame(<-other.inbox); got.from != routerMAC || got.etherType != typeARP {
				t.Errorf("a frame has crossed to another network: %+v", got)
			}
		}
	})
}
