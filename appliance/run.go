package appliance

import (
	"context"
	"errors"
	"fmt"
	"log/slog"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/certs"
	"github.com/weirstor/weir/appliance/config"
	"github.com/weirstor/weir/appliance/internal/daemon"
	"github.com/weirstor/weir/appliance/internal/daemon/systemd"
)

// Ready is the information that a user needs about a role that has started.
type Ready struct {
	Addresses   api.Addresses
	Setup       string // URL, with its one-time token, at which the first user is created; empty if users exist
	Fingerprint string // SHA-256 of the certificate of the admin port, hexadecimal; empty without TLS
	Secondary   bool   // the gateway is the secondary of a pair, and serves no hosts
}

// Ready returns the addresses and credentials of a started system.
func (s *System) Ready() Ready {
	return Ready{
		Addresses:   s.Addresses(),
		Setup:       s.adminPort.Setup,
		Fingerprint: s.adminPort.Fingerprint(),
		Secondary:   s.proc.Secondary != nil,
	}
}

// Run starts a role, and calls ready when its frontends are open. It shuts the role down when ctx
// ends, or when an essential component fails, whose error it then returns. To rebuild its index,
// the role is restarted in the same process. With socket activation Run returns instead, and the
// service manager restarts the process. A gateway in a pair calls ready again whenever its role
// changes.
func Run(ctx context.Context, role api.Role, cfg config.Config, log *slog.Logger, ready func(Ready)) error {
	same := newRestartState()
	same.ownsProcess = true
	defer watchdog(log)()

	if role == api.RoleGateway {
		return runGateway(ctx, cfg, log, same, ready)
	}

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
			log.Warn("shutting down", "err", failed)
		}

		restart := errors.Is(failed, daemon.ErrRestart) && ctx.Err() == nil && !isSocketActivated
		if !restart {
			s.notify(systemd.Stopping)
		}

		err = s.Close()
		if !restart {
			return errors.Join(failed, err)
		}
		if err != nil {
			return err
		}

		cfg = s.sameAddresses()
	}
}

// watchdog sends keep-alives to the service manager until end is called, also while the role
// restarts.
func watchdog(log *slog.Logger) (end func()) {
	ctx, cancel := context.WithCancel(context.Background())
	joined := make(chan struct{})
	go func() {
		defer close(joined)
		systemd.Watch(ctx, systemd.WatchdogInterval(), func(err error) { log.Warn("cannot notify the systemd watchdog", "err", err) })
	}()
	return func() {
		cancel()
		<-joined
	}
}

// sameAddresses returns the configuration with the addresses at which the system actually listened.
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

// notify sends a state to the service manager.
func (s *System) notify(state string) {
	if err := systemd.Notify(state); err != nil {
		s.proc.Log.Warn("the service manager could not be notified", "state", state, "err", err)
	}
}

// check validates cfg for role.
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
		err = fmt.Errorf("role %q must be one of all, gateway, provider", role)
	}

	if err != nil {
		return fmt.Errorf("%w: %w", api.ErrInvalid, err)
	}
	return nil
}

// applyLearnedAddresses sets a gateway's provider addresses, if none are configured, to those that
// joining or the last run stored. A gateway that starts in the data directory of weir up keeps
// using the certificate that it had there.
func applyLearnedAddresses(role api.Role, cfg *config.Config) error {
	if dir := daemon.GatewayCertsDir(*cfg); role == api.RoleGateway && dir != daemon.CertsDir(*cfg) {
		cfg.Certs = dir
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
