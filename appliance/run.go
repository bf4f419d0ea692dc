package appliance

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/certs"
	"github.com/weirstor/weir/appliance/config"
	"github.com/weirstor/weir/appliance/internal/daemon"
	"github.com/weirstor/weir/appliance/systemd"
)

// Ready is what a person wants to know of a role that has started.
type Ready struct {
	Addresses   api.Addresses
	Setup       string // URL at which the first user is made, with its one-time token; empty when there are users
	Fingerprint string // SHA-256 of the certificate of the admin port, hexadecimal; empty without TLS
}

// Ready says where the system is; valid once it has started.
func (s *System) Ready() Ready {
	return Ready{Addresses: s.Addresses(), Setup: s.adminPort.Setup, Fingerprint: s.adminPort.Fingerprint()}
}

// Run starts a role, calls ready when its frontends are open, and ends it in order when ctx ends, or when
// a part fails without which it can not go on; then the error says which. A role whose index is to be rebuilt is
// started anew for that; when a service manager has opened its sockets, Run returns for that and the service manager
// starts it anew.
func Run(ctx context.Context, role api.Role, cfg config.Config, log *slog.Logger, ready func(Ready)) error {
	activated := os.Getenv("LISTEN_FDS") != ""
	same := newRestartState()
	same.ownsProcess = true
	defer watchdog(log)()
	for {
		s, err := startWith(ctx, role, cfg, log, same)
		if err != nil {
			return err
		}
		ready(s.Ready())
		s.notify(systemd.Ready)
		var failed error
		select {
		case <-ctx.Done():
			log.Info("shutting down", "reason", context.Cause(ctx))
			s.selfReport.MarkStopped()
		case failed = <-s.proc.Failures():
			log.Warn("shutting down", "reason", failed)
		}
		anew := errors.Is(failed, daemon.ErrRestart) && ctx.Err() == nil && !activated
		if !anew {
			s.notify(systemd.Stopping)
		}
		err = s.Close()
		if !anew {
			return errors.Join(failed, err)
		}
		if err != nil {
			return err
		}
		cfg = s.sameAddresses()
	}
}

// watchdog tells the service manager that the process runs, also while a role starts anew, until end is called.
func watchdog(log *slog.Logger) (end func()) {
	ctx, cancel := context.WithCancel(context.Background())
	joined := make(chan struct{})
	go func() {
		defer close(joined)
		systemd.Watch(ctx, systemd.WatchdogInterval(), func(err error) { log.Warn("watchdog", "error", err) })
	}()
	return func() {
		cancel()
		<-joined
	}
}

// sameAddresses is the configuration with the addresses at which the system really listened.
func (s *System) sameAddresses() config.Config {
	cfg, at := s.proc.Config, s.Addresses()
	for _, a := range []struct {
		to   *string
		real string
	}{{&cfg.Admin, at.Admin}, {&cfg.NBD, at.NBDListeners}, {&cfg.ISCSI, at.ISCSIListeners}} {
		if a.real != "" {
			*a.to = a.real
		}
	}
	return cfg
}

// notify tells the service manager how things are.
func (s *System) notify(state string) {
	if err := systemd.Notify(state); err != nil {
		s.proc.Log.Warn("the service manager could not be told", "state", state, "error", err)
	}
}

// check looks at cfg as role needs it.
func check(role api.Role, cfg *config.Config) error {
	var err error
	switch role {
	case api.RoleAll:
		err = cfg.CheckUp()
	case api.RoleGateway:
		err = cfg.CheckGateway()
	case api.RoleProvider:
		err = cfg.CheckProvider()
	default:
		err = fmt.Errorf("role %q is none of all, gateway, provider", role)
	}
	if err != nil {
		return fmt.Errorf("%w: %w", api.ErrInvalid, err)
	}
	return nil
}

// applyLearnedAddresses fills in where the cluster is, as joining or the last run has noted it, when nothing else was said.
// A gateway in the folder of weir up goes on with the certificate that it had there.
func applyLearnedAddresses(role api.Role, cfg *config.Config) error {
	if dir := daemon.CertsDir(*cfg); role == api.RoleGateway && daemon.HasOwnCertificates(dir) {
		cfg.Certs = filepath.Join(dir, daemon.LocalGateway)
	}
	if role != api.RoleGateway || len(cfg.Providers) > 0 {
		return nil
	}
	members, err := certs.Members(daemon.CertsDir(*cfg))
	if len(members) == 0 && err == nil && cfg.Data != "" {
		members, err = certs.Members(cfg.Data)
	}
	cfg.Providers = members
	return err
}
