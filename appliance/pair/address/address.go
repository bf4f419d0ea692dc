package address

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"net"
	"net/netip"

	"golang.org/x/sys/unix"

	"github.com/weirstor/weir/target/errkind"
)

// Options are the optional settings of a Service.
type Options struct {
	// Interface names the network interface. By default, it is the one that has an address in the
	// service address's subnet.
	Interface string
	// Hook moves the address in a routed network. It is called with true until it succeeds after
	// the address was acquired, and once with false after the release. With a Hook, the address is
	// put on the loopback interface if no interface is in its subnet.
	Hook func(ctx context.Context, held bool) error
	Log  *slog.Logger
}

// Service is a service address on one interface of this machine. Its methods are safe for
// concurrent use.
type Service struct {
	addr  netip.Addr
	own   netip.Addr
	iface string
	opt   Options
}

// Find chooses the interface for the address p, and checks that this process may add it there. It
// changes nothing.
func Find(p netip.Prefix, opt Options) (*Service, error) {
	if err := checkPrefix(p); err != nil {
		return nil, err
	}

	opt.Log = cmp.Or(opt.Log, slog.New(slog.DiscardHandler))
	s := &Service{addr: p.Addr(), iface: opt.Interface, opt: opt}
	assigned, err := listAddresses(s.family())
	if err != nil {
		return nil, fmt.Errorf("listing this machine's addresses: %w", err)
	}

	for _, a := range assigned {
		iface, err := net.InterfaceByIndex(a.index)
		switch {
		case err != nil: // the interface was just removed
		case a.addr == s.addr && !a.expiring:
			return nil, errkind.Conflict.Errorf("%s is this machine's own address on %s; the service address must be an unused one", s.addr, iface.Name)
		case a.addr != s.addr && p.Contains(a.addr) && !s.own.IsValid() && cmp.Or(s.iface, iface.Name) == iface.Name:
			s.own, s.iface = a.addr, iface.Name
		}
	}

	if s.iface == "" && opt.Hook != nil {
		s.iface = "lo"
	}
	if s.iface == "" {
		return nil, errkind.Invalid.Errorf("no network interface of this machine has an address in %s; choose a service address in the hosts' subnet", p.Masked())
	}
	if _, err := s.link(); err != nil {
		return nil, err
	}
	if err := checkCapabilities(); err != nil {
		return nil, err
	}
	return s, nil
}

func checkPrefix(p netip.Prefix) error {
	a := p.Addr()
	if !p.IsValid() || !a.IsGlobalUnicast() || a.Is4In6() {
		return errkind.Invalid.Errorf("%s cannot be a service address; give a unicast address with the length of its subnet, such as 10.0.0.50/24", p)
	}
	if a.Is4() && p.Bits() < 31 && (a == p.Masked().Addr() || !p.Contains(a.Next())) {
		return errkind.Invalid.Errorf("%s is the network or broadcast address of its subnet; choose another service address", p)
	}
	return nil
}

func checkCapabilities() error {
	var sets [2]unix.CapUserData
	if err := unix.Capget(&unix.CapUserHeader{Version: unix.LINUX_CAPABILITY_VERSION_3}, &sets[0]); err != nil {
		return fmt.Errorf("reading the capabilities of the process: %w", err)
	}
	if needed := uint32(1<<unix.CAP_NET_ADMIN | 1<<unix.CAP_NET_RAW); sets[0].Effective&needed != needed {
		return errkind.Invalid.Errorf("the gateway needs the capabilities CAP_NET_ADMIN and CAP_NET_RAW to move the service address; " +
			"add them to AmbientCapabilities in its systemd unit, or run it as root")
	}
	return nil
}

// Interface returns the name of the interface.
func (s *Service) Interface() string { return s.iface }

// Own returns the interface's own address in the subnet. The result is invalid if there is none.
func (s *Service) Own() netip.Addr { return s.own }

// Carrier reports whether the interface is up and has a link.
func (s *Service) Carrier() (bool, error) {
	iface, err := s.link()
	return err == nil && iface.Flags&net.FlagRunning != 0, err
}

// link looks up the interface by name each time, because a bond or VLAN that is created again has a
// new index.
func (s *Service) link() (*net.Interface, error) {
	iface, err := net.InterfaceByName(s.iface)
	if err != nil {
		return nil, errkind.Invalid.Errorf("network interface %q: %w", s.iface, err)
	}
	return iface, nil
}

func (s *Service) family() uint8 {
	if s.addr.Is4() {
		return unix.AF_INET
	}
	return unix.AF_INET6
}
