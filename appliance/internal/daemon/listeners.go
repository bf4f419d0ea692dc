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
	"github.com/weirstor/weir/appliance/internal/daemon/systemd"
	"github.com/weirstor/weir/appliance/machine/selinux"
)

// TakeSockets takes over the sockets that the service manager has passed to the process.
func (s *Process) TakeSockets() error {
	sockets, err := systemd.Take("nbd", "iscsi", "admin")
	if err != nil {
		return fmt.Errorf("%w: %w", api.ErrInvalid, err)
	}

	s.sockets = sockets

	if len(sockets) > 0 {
		s.Closers.Add("sockets of the service manager", func() error {
			var errs []error
			for _, list := range s.sockets { // sockets that no component has claimed
				errs = append(errs, CloseAll(list))
			}
			return errors.Join(errs...)
		})
	}

	return nil
}

// Inherited returns the service manager's sockets with the given name. A second call returns none.
func (s *Process) Inherited(name string) []net.Listener {
	list := s.sockets[name]
	delete(s.sockets, name)
	return list
}

// Listeners returns the sockets of a frontend: those from the service manager, or else new ones at
// the configured addresses. title names the frontend in errors.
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
		l, err := s.listenAt(title, p)
		if err != nil {
			return nil, errors.Join(err, CloseAll(list))
		}
		list = append(list, l)
	}

	return list, nil
}

// CloseAll closes all listeners and returns their errors.
func CloseAll(list []net.Listener) error {
	var errs []error
	for _, l := range list {
		errs = append(errs, l.Close())
	}
	return errors.Join(errs...)
}

func (s *Process) listenAt(title string, p config.Listener) (net.Listener, error) {
	if p.Network == "unix" {
		return listenUnix(title, p.Address)
	}
	if at, err := netip.ParseAddrPort(p.Address); err == nil && at.Addr() == s.ServiceAddress {
		return listenUnassigned(title, at)
	}
	return Listen(title, p.Address)
}

// Listen opens a TCP port; name identifies its service in errors. 0.0.0.0 means IPv4 only, because
// an administrator who filters only IPv4 does not expect an open IPv6 port.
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
		"stop the program that listens there, or give another address; port 0 picks a free port")
}

// listenUnix opens a socket that only its owner and group can reach. It replaces a stale socket
// that a killed process left.
func listenUnix(name, path string) (net.Listener, error) {
	if info, err := os.Lstat(path); err == nil {
		if info.Mode().Type() != os.ModeSocket {
			return nil, inUse(name, fmt.Errorf("%s exists, and is not a socket", path))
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

	l, err := selinux.Listen(path)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", name, err)
	}
	if err := os.Chmod(path, 0o660); err != nil {
		return nil, errors.Join(fmt.Errorf("%s: %w", name, err), l.Close())
	}
	return l, nil
}
