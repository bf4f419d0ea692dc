package daemon

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"syscall"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/config"
	"github.com/weirstor/weir/appliance/systemd"
)

// TakeSockets takes over what a service manager has opened for us.
func (s *Process) TakeSockets() error {
	sockets, err := systemd.Take("nbd", "iscsi", "admin")
	if err != nil {
		return fmt.Errorf("%w: %w", api.ErrInvalid, err)
	}
	s.sockets = sockets
	if len(sockets) > 0 {
		s.Closers.Add("sockets of the service manager", func() error {
			var errs []error
			for _, list := range s.sockets { // those that nobody wanted
				errs = append(errs, CloseAll(list))
			}
			return errors.Join(errs...)
		})
	}
	return nil
}

// Inherited returns the sockets that a service manager has opened for a frontend, once.
func (s *Process) Inherited(name string) []net.Listener {
	list := s.sockets[name]
	delete(s.sockets, name)
	return list
}

// Listeners opens the places of a frontend: those that the service manager has opened, else those configured. title is for
// people.
func (s *Process) Listeners(name, title, addresses string) ([]net.Listener, error) {
	if list := s.Inherited(name); len(list) > 0 {
		return list, nil
	}
	places, err := config.ParseListeners(addresses)
	if err != nil {
		return nil, fmt.Errorf("%w: %s: %w", api.ErrInvalid, title, err)
	}
	var list []net.Listener
	for _, p := range places {
		l, err := listenAt(title, p)
		if err != nil {
			return nil, errors.Join(err, CloseAll(list))
		}
		list = append(list, l)
	}
	return list, nil
}

func CloseAll(list []net.Listener) error {
	var errs []error
	for _, l := range list {
		errs = append(errs, l.Close())
	}
	return errors.Join(errs...)
}

func listenAt(title string, p config.Listener) (net.Listener, error) {
	if p.Network == "unix" {
		return listenUnix(title, p.Address)
	}
	return Listen(title, p.Address)
}

// Listen opens a port; the error says whose it is. 0.0.0.0 stands for all addresses of IPv4 only: who filters these alone
// does not expect a port on the others.
func Listen(name, addr string) (net.Listener, error) {
	network := "tcp"
	if a, err := netip.ParseAddrPort(addr); err == nil && a.Addr().Is4() {
		network = "tcp4"
	}
	l, err := net.Listen(network, addr)
	if errors.Is(err, syscall.EADDRINUSE) {
		return nil, inUse(name, err)
	}
	if err != nil {
		return nil, fmt.Errorf("%s: %w", name, err)
	}
	return l, nil
}

func inUse(name string, err error) error {
	return api.Advise(fmt.Errorf("%w: %s: %w", api.ErrConflict, name, err),
		"stop what listens there, or give another address with its flag; port 0 takes a free one")
}

// listenUnix opens a socket that only its owner and group can reach. One that nobody listens at any more, left by a
// process that was killed, is replaced.
func listenUnix(name, path string) (net.Listener, error) {
	if info, err := os.Lstat(path); err == nil {
		if info.Mode().Type() != os.ModeSocket {
			return nil, inUse(name, fmt.Errorf("%s is there and is no socket", path))
		}
		conn, err := net.Dial("unix", path)
		if err == nil {
			return nil, errors.Join(inUse(name, fmt.Errorf("%s: %w", path, syscall.EADDRINUSE)), conn.Close())
		}
		if !errors.Is(err, syscall.ECONNREFUSED) {
			return nil, fmt.Errorf("%s: %w", name, err)
		}
		if err := os.Remove(path); err != nil {
			return nil, fmt.Errorf("%s: %w", name, err)
		}
	}
	l, err := net.Listen("unix", path)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", name, err)
	}
	if err := os.Chmod(path, 0o660); err != nil {
		return nil, errors.Join(fmt.Errorf("%s: %w", name, err), l.Close())
	}
	return l, nil
}
