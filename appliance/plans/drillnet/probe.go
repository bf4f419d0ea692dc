package drillnet

import (
	"context"
	"errors"
	"math/rand/v2"
	"net/netip"
)

// The reasons why Probe fails.
var (
	ErrClosed   = errors.New("the port is closed")
	ErrNoAnswer = errors.New("no answer")
)

type connection struct{ client, server netip.AddrPort }

// probe is a SYN that awaits its reply.
type probe struct {
	seq    uint32
	result chan error
}

// Probe sends a TCP SYN to target, which must be an IPv4 address, and returns nil if the connection
// is accepted. The SYN goes to the NIC that has the address or, if that is not known, to all NICs
// of machine. Probe returns ErrClosed if the connection is refused, and ErrNoAnswer when ctx ends.
// The handshake is never completed, so the guest's service does not see a client.
func (s *Switch) Probe(ctx context.Context, machine string, target netip.AddrPort) error {
	pr := &probe{seq: rand.Uint32(), result: make(chan error, 1)}
	s.mu.Lock()
	s.probeCount++
	c := connection{client: netip.AddrPortFrom(neighbour(target.Addr()), uint16(49152+s.probeCount%16384)), server: target}
	if s.probes == nil {
		s.probes = map[connection]*probe{}
	}

	s.probes[c] = pr
	s.sendSYN(machine, packet{protocol: protocolTCP, from: c.client, to: target, seq: pr.seq, flags: flagSYN})
	s.mu.Unlock()
	defer func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		delete(s.probes, c)
	}()

	select {
	case err := <-pr.result:
		return err
	case <-ctx.Done():
		return ErrNoAnswer
	}
}

func (s *Switch) sendSYN(machine string, syn packet) {
	for _, p := range s.ports {
		if p.Machine != machine {
			continue
		}
		if owner := s.owner(syn.to.Addr(), p.Network); owner != nil {
			owner.send(syn.frame(routerMAC, owner.addresses[syn.to.Addr()]))
		} else {
			p.send(syn.frame(routerMAC, p.MAC))
		}
	}
}

// neighbour returns an address next to target as the source of a probe, because a guest may have no
// route to other subnets. The subnet's size is unknown, so the choice varies, and a repeated probe
// soon has a usable source. It does not matter whether a machine has the address, because replies
// are recognized by their ports.
func neighbour(target netip.Addr) netip.Addr {
	b := target.As4()
	for {
		if last := b[3] ^ byte(1+rand.IntN(3)); last != 0 && last != 255 {
			b[3] = last
			return netip.AddrFrom4(b)
		}
	}
}

// handleProbeReply reports whether p is the reply to a probe.
func (s *Switch) handleProbeReply(in *port, f frame, p packet) bool {
	c := connection{client: p.to, server: p.from}
	pr := s.probes[c]
	if pr == nil || p.protocol != protocolTCP || p.flags&flagACK == 0 || p.ack != pr.seq+1 {
		return false
	}

	delete(s.probes, c)
	if p.flags&(flagSYN|flagRST) != flagSYN {
		pr.result <- ErrClosed
		return true
	}

	in.send(packet{
		protocol: protocolTCP,
		from:     c.client,
		to:       c.server,
		seq:      p.ack,
		flags:    flagRST,
	}.frame(routerMAC, f.from))

	pr.result <- nil
	return true
}
