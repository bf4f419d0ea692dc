package appliance

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"net/netip"
	"os"
	"path/filepath"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/config"
	"github.com/weirstor/weir/appliance/internal/daemon"
	"github.com/weirstor/weir/appliance/internal/daemon/systemd"
	"github.com/weirstor/weir/appliance/pair"
	"github.com/weirstor/weir/appliance/pair/link"
	"github.com/weirstor/weir/appliance/pair/pairservice"
	"github.com/weirstor/weir/intercept/durable/recordfile"
	"github.com/weirstor/weir/target/shell"
)

// PairJoined is the result of JoinPair.
type PairJoined = pair.Joined

// JoinPair makes the empty directory data that of the secondary of a pair. linkAddress is IP,
// IP:PORT or empty.
func JoinPair(ctx context.Context, data, token, linkAddress string) (PairJoined, error) {
	parsed, err := link.ParseToken(token)
	if err != nil {
		return PairJoined{}, fmt.Errorf("%w: %w", api.ErrInvalid, err)
	}
	lock, err := daemon.LockDataDir(data)
	if err != nil {
		return PairJoined{}, err
	}
	defer lock.Close()
	return pair.Join(ctx, pairservice.Options(config.Config{Data: data}, Version(), nil, nil), parsed, linkAddress)
}

// PairDir returns the directory in which the gateway in the directory data keeps its own state in a
// pair.
func PairDir(data string) string { return pairservice.Dir(data) }

// InPair reports whether the gateway in the directory data belongs to a pair.
func InPair(data string) bool { return pair.IsMember(pairservice.Dir(data)) }

// runGateway is Run for the role gateway. It runs the turns that the supervisor orders. A single
// gateway has only one.
func runGateway(ctx context.Context, cfg config.Config, log *slog.Logger, same restartState, ready func(Ready)) (err error) {
	if err := checkGateway(&cfg); err != nil {
		return err
	}

	lock, err := daemon.LockDataDir(cfg.Data)
	if err != nil {
		return startError(api.RoleGateway, cfg, err)
	}
	defer lock.Close()

	opt := pairservice.Options(cfg, Version(), log, func(level, kind, text string) {
		daemon.Publish(same.eventLog, log, api.Event{Level: level, Kind: kind, Text: text})
	})

	setup, err := pairservice.ConfiguredSetup(cfg, opt)
	if err == nil && setup.Joins() {
		err, setup = setup.Join(ctx), nil
	}
	if err == nil {
		same.supervisor, err = pair.Open(ctx, opt)
	}
	if err != nil {
		return startError(api.RoleGateway, cfg, err)
	}
	defer func() { err = errors.Join(err, same.supervisor.Close()) }()

	cfg.Providers = same.supervisor.Providers()
	for again := true; again && err == nil; setup = nil {
		again, err = runTurn(ctx, &cfg, log, same, setup, ready)
	}

	return err
}

// checkGateway validates the configuration before anything is written. A secondary needs no
// addresses of providers, because it gets them from the primary.
func checkGateway(cfg *config.Config) error {
	if err := applyLearnedAddresses(api.RoleGateway, cfg); err != nil {
		return err
	}
	if len(cfg.Providers) == 0 && (cfg.Pair.Join != "" || InPair(cfg.Data)) {
		if err := cfg.CheckSecondary(); err != nil {
			return fmt.Errorf("%w: %w", api.ErrInvalid, err)
		}
		return nil
	}
	return check(api.RoleGateway, cfg)
}

// runTurn runs the gateway or the secondary's admin port until the role changes or the process must
// end. setup may be nil.
func runTurn(ctx context.Context, cfg *config.Config, log *slog.Logger, same restartState, setup *pairservice.Setup, ready func(Ready)) (again bool, err error) {
	supervisor := same.supervisor
	failed := func(err error) (bool, error) {
		if supervisor.StartFailed(same.turn, err, ctx.Err() != nil) {
			return true, nil
		}
		return false, err
	}

	same.turn, err = supervisor.Begin(ctx)
	if err != nil {
		return failed(startError(api.RoleGateway, *cfg, err))
	}

	same.storage = Storage{FS: same.turn.FS(), InPair: same.turn.InPair}
	s, err := startWith(ctx, api.RoleGateway, *cfg, log, same)
	if err != nil {
		return failed(err)
	}
	if setup != nil {
		s.proc.Closers.Run("setup of the pair", func(ctx context.Context) { setup.Init(ctx, supervisor) })
	}

	ready(s.Ready())
	s.notify(systemd.Ready)

	select {
	case <-ctx.Done():
		log.Info("shutting down", "reason", context.Cause(ctx))
		s.selfReport.MarkStopped()
	case err = <-s.proc.Failures():
		log.Warn("shutting down", "err", err)
	case <-same.turn.Ended():
		again = true
	}

	if !again {
		s.notify(systemd.Stopping)
	}

	cfg.Admin = s.sameAddresses().Admin
	err = errors.Join(err, s.Close())
	again = again && err == nil && ctx.Err() == nil
	supervisor.End(same.turn, err == nil, !again)
	return again, err
}

// secondaryRefusal is the answer of a secondary to the calls that only the primary serves.
func secondaryRefusal(service netip.Addr) error {
	return api.WithAdvice(fmt.Errorf("%w: this gateway is the secondary of a pair", api.ErrUnavailable),
		api.Step("run the command on the primary, which has the address "+service.String()+"; to see which machine that is", "weir pair status"))
}

// startSecondary opens only the admin port. The other components stay in the state that they have
// before a start.
func (s *System) startSecondary() error {
	if err := s.adminPort.Start(s.API()); err != nil {
		return err
	}
	if err := s.adminPort.Announce(); err != nil {
		return err
	}
	s.proc.Closers.Add("run files", func() error {
		s.adminPort.Withdraw()
		return nil
	})
	return nil
}

// isSocketActivated is evaluated at the start of the process, because taking the sockets clears the
// variable.
var isSocketActivated = os.Getenv("LISTEN_FDS") != ""

// checkPairStart refuses to start a member of a pair with settings that a pair does not support, or
// without its supervisor or its identity.
func checkPairStart(role api.Role, cfg config.Config, l restartState) error {
	if l.supervisor == nil && InPair(cfg.Data) {
		return obstacle{cfg.Data + " belongs to a pair of gateways, and its partner may have newer data",
			api.Step("start it with", "weir gateway --data "+shell.Word(cfg.Data))}
	}

	if !l.storage.InPair {
		return nil
	}
	if err := joinObstacles(PairConfigObstacles(role, cfg)); err != nil || l.turn == nil {
		return err
	}

	identity := recordfile.File(filepath.Join(cfg.Data, "gateway.json"))
	if _, err := identity.Read(); l.turn.Primary && errors.Is(err, os.ErrNotExist) { // a new identity would replace the partner's
		return api.Advise(fmt.Errorf("%s and its backup are missing", identity),
			"the data of the volumes is not affected. Start the other gateway of the pair, or copy the file from there")
	}

	return checkPairListeners(cfg, l.turn.Address)
}

// checkPairListeners refuses listeners with which the process could not change its role.
func checkPairListeners(cfg config.Config, service netip.Addr) error {
	if isSocketActivated {
		return obstacle{"the gateway gets its sockets from systemd, and a pair must open and close them itself",
			"disable the socket units, set nbd, iscsi and admin instead, and restart the gateway"}
	}
	if at, err := netip.ParseAddrPort(cfg.Admin); err == nil && at.Addr() == service {
		return obstacle{"the setting admin names the service address, so the secondary could not be reached",
			"set it to this machine's own address or to 0.0.0.0; the primary then also answers at the service address"}
	}
	return nil
}

// pairedGateway implements pair.Gateway.
type pairedGateway struct{ *System }

// EnterPair implements pair.Gateway.
func (s pairedGateway) EnterPair() error {
	if isSocketActivated {
		return checkPairListeners(s.proc.Config, netip.Addr{})
	}
	return s.System.EnterPair()
}

// ListenAt implements pair.Gateway.
func (s pairedGateway) ListenAt(service netip.Addr) error {
	wasOpen := len(s.Addresses().OpenToOthers()) > 0
	frontendsErr := s.frontends.ListenAt(service)
	adminErr := s.adminPort.ListenAt(service)
	if err := errors.Join(frontendsErr, adminErr); err != nil {
		return err
	}
	if !wasOpen {
		s.frontends.WarnExposed()
	}
	return nil
}

// Sessions implements pair.Gateway.
func (s pairedGateway) Sessions() []api.Session { return s.frontends.Sessions() }

// Audit implements pair.Gateway.
func (s pairedGateway) Audit(e api.AuditEntry) {
	log := s.adminPort.Audit
	if log == nil {
		return
	}
	seq, err := log.Begin(e)
	if err == nil {
		err = log.End(seq, http.StatusOK, "", nil)
	}
	if err != nil {
		s.proc.Event("error", "audit.failed", fmt.Sprintf("%s by %s from %s is not in the audit log: %v", e.Action, e.Who, e.From, err))
	}
}
