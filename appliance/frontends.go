package appliance

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"
	"time"
	"weak"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/access"
	"github.com/weirstor/weir/intercept"
	"github.com/weirstor/weir/target/iscsi"
	"github.com/weirstor/weir/target/nbd"
)

// frontends are the NBD server and the iSCSI target, through which hosts reach the volumes of a gateway or the clones of a node. It owns
// the servers and their admission, and asks groups and clones for devices.
type frontends struct {
	proc   *process
	groups *groupSet
	clones *clones

	admission *admission
	nbd       *nbd.Server   // nil: off
	iscsi     *iscsi.Server // likewise
}

// newFrontends returns servers that do not listen until StartForVolumes or StartForClones.
func newFrontends(p *process, groups *groupSet, set *clones) *frontends {
	return &frontends{proc: p, groups: groups, clones: set}
}

// startForVolumes opens the frontends of a gateway that are configured.
func (s *frontends) startForVolumes(of *common) error {
	s.admit(of.access)

	if err := s.startNBD(s.volumeExports(), "nbd", "NBD server", s.proc.cfg.NBD); err != nil {
		return err
	}
	if err := s.startISCSI(of); err != nil {
		return err
	}
	s.tellExposed()
	return nil
}

// volumeExports returns the volumes, points and clones of a gateway as NBD exports.
func (s *frontends) volumeExports() nbd.Exports { return exports{devices{s.groups, s.clones}} }

// volumeTargets returns the volumes, points and clones of a gateway as iSCSI targets.
func (s *frontends) volumeTargets() iscsi.Targets {
	t := &targets{devices: devices{s.groups, s.clones}, access: s.admission.table}
	t.mu.points = make(map[string]weak.Pointer[pointDevice])
	return t
}

func (s *frontends) admit(rules *access.Table) {
	s.admission = &admission{proc: s.proc, clones: s.clones, table: rules}
}

func (s *frontends) twins(now time.Time) map[string]string {
	return s.admission.twins.now(s.admission, now)
}

// dropSessions ends the sessions of a volume, and keeps hosts out with the reason given until reopen is called, also after an error.
func (s *frontends) dropSessions(ctx context.Context, v *intercept.Volume, why string) (reopen func(), err error) {
	id, table := v.ID().UUID, s.admission.table
	if err = table.Close(ctx, id, why); err == nil && s.iscsi != nil {
		s.iscsi.Drop(targetName(v.Name(), id)) // and what was reserved
	}
	return func() { table.Reopen(id) }, err
}

// startNBD opens the NBD server; name, title and addresses are as for listeners.
func (s *frontends) startNBD(e nbd.Exports, name, title, addresses string) error {
	list, err := s.proc.listeners(name, title, addresses)
	if err != nil || len(list) == 0 {
		return err
	}
	opt := nbd.Options{TotalBytes: s.proc.memory.nbd, Logger: s.proc.log.With("room", "nbd"), Authorize: s.admission.authorize, Attach: s.admission.attachNBD}
	if opt.TLSMode, opt.TLS, err = s.nbdTLS(list); err != nil {
		return errors.Join(err, closeAll(list))
	}
	s.nbd = nbd.NewServer(e, opt)
	s.serve(title, list, s.nbd)
	s.proc.listensAt(func(at *api.Addresses) {
		at.NBD, at.NBDListeners = addressesOf(list)
		at.NBDTLS = opt.TLSMode.String()
		at.NBDCertified = s.proc.cfg.NBDTLS == "require" && s.proc.knowsTLSClients()
	})
	return nil
}

func (s *frontends) startISCSI(of *common) error {
	list, err := s.proc.listeners("iscsi", "iSCSI target", s.proc.cfg.ISCSI)
	if err != nil || len(list) == 0 {
		return err
	}
	first, all := addressesOf(list)
	s.iscsi = iscsi.NewServer(s.volumeTargets(), iscsi.Options{
		Logger: s.proc.log.With("room", "iscsi"), Attach: s.attachISCSI, Reservations: of.reservations, Modes: keptModes{of.file, s.groups},
		MemoryTotal: s.proc.memory.iscsi, PortalAddress: advertisedPortals(s.proc.cfg), Portals: portalsOf(list),
	})
	s.serve("iSCSI target", list, s.iscsi)
	s.proc.listensAt(func(at *api.Addresses) {
		at.ISCSI, at.ISCSIListeners = first, all
		if portals := advertisedPortals(s.proc.cfg); portals != "" {
			at.ISCSI, _, _ = strings.Cut(portals, ",")
		}
	})
	return nil
}

// portalsOf are the portals that discovery tells beside the one that was asked: those with an address of their own.
func portalsOf(list []net.Listener) []string {
	var out []string
	for _, l := range list {
		if t, ok := l.Addr().(*net.TCPAddr); ok && !t.IP.IsUnspecified() {
			out = append(out, t.String())
		}
	}
	return out
}

// addressesOf returns the first TCP address of list, and all addresses.
func addressesOf(list []net.Listener) (first, joined string) {
	var all []string
	for _, l := range list {
		if l.Addr().Network() == "unix" {
			all = append(all, "unix:"+l.Addr().String())
			continue
		}
		all = append(all, l.Addr().String())
		if first == "" {
			first = l.Addr().String()
		}
	}
	return first, strings.Join(all, ",")
}

// frontend is a server of either protocol.
type frontend interface {
	Serve(net.Listener) error
	Close() error
}

// serve opens one frontend at all its places. A frontend that ends by itself ends the role.
func (s *frontends) serve(name string, list []net.Listener, d frontend) {
	closing := make(chan struct{})
	joined := make(chan struct{}, len(list))
	for _, l := range list {
		go func() {
			defer func() { joined <- struct{}{} }()
			err := d.Serve(l)
			select {
			case <-closing:
			default:
				s.proc.fail(fmt.Errorf("%s at %s has ended: %w", name, l.Addr(), errors.Join(err)))
			}
		}()
	}
	s.proc.closing.add(name, func() error {
		close(closing)
		err := d.Close()
		for range list {
			<-joined
		}
		return err
	})
}

// nbdTLS returns how the NBD server speaks TLS.
func (s *frontends) nbdTLS(list []net.Listener) (nbd.TLSMode, *tls.Config, error) {
	mode, err := nbd.ParseTLSMode(s.proc.cfg.NBDTLS)
	if err != nil || mode == nbd.TLSOff {
		return mode, nil, err
	}
	var names []string
	for _, l := range list {
		for _, n := range s.proc.webNames(l.Addr()) {
			if !slices.Contains(names, n) {
				names = append(names, n)
			}
		}
	}
	d, err := s.openNBDTLS(names)
	if err != nil {
		return mode, nil, err
	}
	return mode, &tls.Config{MinVersion: tls.VersionTLS12, GetConfigForClient: d.current}, nil
}
