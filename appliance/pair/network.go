package pair

import (
	"errors"
	"fmt"
	"net/netip"
	"slices"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/pair/address"
	"github.com/weirstor/weir/target/backoff"
	"github.com/weirstor/weir/target/errkind"
)

// carrierChecks is how many checks in a row must find no carrier before the primary yields.
const carrierChecks = 3

// network is the latest view of the hosts' network.
type network struct {
	carrier bool
	hosts   *hostList // nil unless this member is the primary; the pointer changes only with the list
}

// findAddress returns the service address on this machine's interface.
func (s *Supervisor) findAddress(p netip.Prefix) (*address.Service, error) {
	service, err := address.Find(p, address.Options{Hook: s.opt.AddressHook(p), Log: s.opt.Log})
	return service, asAPIError(err)
}

// asAPIError gives an error of the packages vote and address the matching kind of the API.
func asAPIError(err error) error {
	switch {
	case errors.Is(err, errkind.Invalid):
		return fmt.Errorf("%w: %w", api.ErrInvalid, err)
	case errors.Is(err, errkind.Conflict):
		return fmt.Errorf("%w: %w", api.ErrConflict, err)
	}
	return err
}

// holdAddress makes the gateway listen at the service address, and takes that address. The caller
// holds the mutex.
func (s *Supervisor) holdAddress() error {
	t := s.turn
	if err := t.gateway.ListenAt(s.state.Address.Addr()); err != nil {
		return err
	}
	release, err := s.service.Hold(s.hasLease)
	if err != nil {
		unlistenErr := t.gateway.ListenAt(netip.Addr{})
		return errors.Join(err, unlistenErr)
	}
	t.releaseAddress = release
	return nil
}

// resetHosts makes the hosts of the former primary reconnect. Without it, a host that only waits
// for a reply notices nothing until its own timeout. The caller holds the mutex.
func (s *Supervisor) resetHosts() {
	hosts, service := s.partnerHosts, s.service
	if s.session != nil {
		if list := s.session.hosts.Load(); list != nil {
			hosts = list.Connections
		}
	}

	if s.partnerHosts = nil; len(hosts) == 0 {
		return
	}

	s.tasks.Go(func() {
		if err := service.Reset(s.ctx, hosts); err != nil && s.ctx.Err() == nil {
			s.opt.Log.Warn("the hosts' old connections could not be reset, so hosts reconnect only after their own timeout", "err", err)
		}
	})
}

// watchNetwork keeps s.network up to date. A primary that has lost the hosts' network yields, if
// its partner still has it.
func (s *Supervisor) watchNetwork() {
	for lost := 0; backoff.Sleep(s.ctx, beatInterval) == nil; {
		seen := s.await(s.ctx, func(seen *snapshot) bool { return seen.state.isMember() })
		if s.ctx.Err() != nil {
			return
		}

		next := &network{}
		next.carrier, _ = seen.service.Carrier() // an interface that is gone has no carrier

		if seen.view.Serving {
			next.hosts = s.network.Load().hosts
			if list, err := seen.service.Connections(); err == nil && (next.hosts == nil || !slices.Equal(list, next.hosts.Connections)) {
				next.hosts = &hostList{list}
			}
		}

		s.network.Store(next)
		if lost++; next.carrier {
			lost = 0
		}
		if lost >= carrierChecks && seen.view.Serving && seen.view.InSync && !isClosed(seen.turn.ended) && s.beginSwitch(func(*snapshot) error { return nil }) == nil {
			s.opt.Event("warning", "pair.no_carrier", "interface "+seen.service.Interface()+" has no carrier, so this gateway hands the hosts to its partner")
		}
	}
}

// isAmong reports whether a host's session uses one of the connections.
func isAmong(connections []address.Connection, session api.Session) bool {
	host, _ := netip.ParseAddrPort(session.Remote) // the zero value matches no connection
	return slices.ContainsFunc(connections, func(c address.Connection) bool { return c.Host == host })
}
