package frontend

import (
	"errors"
	"fmt"
	"net"
	"net/netip"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/internal/daemon"
	"github.com/weirstor/weir/target/iscsi"
	"github.com/weirstor/weir/target/nbd"
)

// listening is a frontend with its listeners.
type listening struct {
	name   string
	server frontend
	list   []net.Listener
	extra  net.Listener // at the service address, unless list covers it
}

// ListenAt makes the frontends reachable at the service address of a pair, and advertises that
// address to hosts. The zero address undoes that. Calls must not overlap.
func (s *Servers) ListenAt(service netip.Addr) error {
	var errs []error
	for _, l := range s.listening {
		first, all := addressesOf(l.list)
		at, err := l.moveTo(service, s.proc.Fail)
		if errs = append(errs, err); err == nil && at.IsValid() {
			if first = at.String(); l.extra != nil {
				all += "," + first
			}
		}

		s.proc.SetAddresses(func(a *api.Addresses) {
			if l.server == frontend(s.nbd) {
				a.NBD, a.NBDListeners = first, all
			} else if a.ISCSIListeners = all; advertisedPortals(s.proc.Config) == "" {
				a.ISCSI = first
			}
		})
	}

	return errors.Join(errs...)
}

// moveTo replaces the extra listener, and returns the frontend's address at service. Closing the
// server also closes that listener.
func (l *listening) moveTo(service netip.Addr, fail func(error)) (at netip.AddrPort, err error) {
	if l.extra != nil {
		_ = l.extra.Close() // it fails only if it is closed already
		l.extra = nil
	}

	if !service.IsValid() {
		return at, nil
	}

	at, extra, err := daemon.ListenAlsoAt(l.name, l.list, service)
	if l.extra = extra; extra != nil {
		go func() {
			if err := l.server.Serve(extra); !isClosed(err) {
				fail(fmt.Errorf("%s at %s has ended: %w", l.name, at, err))
			}
		}()
	}

	return at, err
}

func isClosed(err error) bool {
	return errors.Is(err, net.ErrClosed) || errors.Is(err, nbd.ErrServerClosed) || errors.Is(err, iscsi.ErrClosed)
}
