package server

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"strings"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/calls"
	"github.com/weirstor/weir/admin/client"
	"github.com/weirstor/weir/appliance/protect"
	"github.com/weirstor/weir/appliance/protect/remote"
	"github.com/weirstor/weir/appliance/protect/server/freeze"
	"github.com/weirstor/weir/appliance/protect/server/host"
	"github.com/weirstor/weir/appliance/protect/server/prepare"
	"github.com/weirstor/weir/target/shell"
)

// callTimeout limits a call that a command makes to the gateway.
const callTimeout = time.Minute

// Installed is the result of Install.
type Installed struct {
	Machine string `json:"machine"`
	Report
	Unit string `json:"unit,omitempty"` // empty on a server without systemd, where something else must call Run
}

// Validate returns an error that wraps api.ErrInvalid if the settings are incomplete or out of
// range.
func (s Settings) Validate() error {
	switch {
	case s.Machine == "" || s.Gateway == "" || s.Token == "":
		return api.WithAdvice(fmt.Errorf("%w: the machine's name, --gateway and a token are required", api.ErrInvalid),
			api.Step("to get the complete command, run on the gateway", "weir protect enroll NAME"))
	case !strings.HasPrefix(s.Gateway, "https://"):
		return fmt.Errorf("%w: --gateway %s does not start with https://, and the agent sends disks only over TLS", api.ErrInvalid, s.Gateway)
	case s.Every < 0 || s.CompareEvery <= 0:
		return fmt.Errorf("%w: --every and --compare-every must be longer than 0s", api.ErrInvalid)
	case s.MaxPause < 0 || s.MaxPause > time.Minute:
		return fmt.Errorf("%w: --max-pause is %s, but must be between 0s and 1m", api.ErrInvalid, s.MaxPause)
	}

	return nil
}

// Install checks the server, starts its protection at the gateway, stores the settings, and starts
// the agent as a service. It may be repeated to change the settings or the disks.
func Install(ctx context.Context, s Settings, paths []string) (Installed, error) {
	h, out := host.Host{}, Installed{Machine: s.Machine}
	if err := s.Validate(); err != nil {
		return out, err
	}

	before, err := previous(h)
	if err != nil {
		return out, err
	}

	if before.Machine != "" && before.Machine != s.Machine {
		return out, api.WithAdvice(fmt.Errorf("%w: this server is already protected as %s", api.ErrConflict, before.Machine),
			api.Step("use that name, or first end its protection", "weir protect server --remove"))
	}

	gateway, err := s.connect()
	if err != nil {
		return out, err
	}
	defer gateway.Close()

	if out.Report, err = Check(ctx, paths); err != nil {
		return out, err
	}

	if err := startAtGateway(ctx, gateway, s); err != nil {
		return out, advise(err, s.Machine)
	}

	if err := (installation{
		Settings:  s,
		Identity:  h.Identity(),
		Bus:       out.Bus,
		selection: out.selection,
	}).save(h); err != nil {
		return out, fmt.Errorf("storing the agent's settings: %w", err)
	}

	if !h.HasSystemd() {
		return out, nil
	}

	out.Unit = Unit
	return out, installUnit(ctx, h)
}

// startAtGateway starts the protection, or changes its settings.
func startAtGateway(ctx context.Context, gateway *client.Client, s Settings) error {
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()

	name, _ := os.Hostname() // it is only displayed
	in := calls.StartProtectionIn{OfMachine: calls.OfMachine{Machine: s.Machine}}
	in.Body.ProtectionSettings = api.ProtectionSettings{Kind: api.SourceServer, Source: name, Every: s.Every.Seconds()}
	in.Body.CompareEvery = s.CompareEvery.Seconds()

	_, err := client.Do(ctx, gateway, calls.StartProtection, in)
	return err
}

// advise replaces the advice that the API client gives to people who sit at the gateway.
func advise(err error, machine string) error {
	switch {
	case errors.Is(err, api.ErrUnauthorized):
		return api.WithAdvice(fmt.Errorf("%w: the gateway does not know the token; it may have been revoked or replaced", api.ErrUnauthorized),
			api.Step("to get a new command, run on the gateway", "weir protect enroll "+shell.Word(machine)))
	case errors.Is(err, api.ErrUnavailable) && !errors.As(err, new(*api.Problem)):
		return api.Advise(err, "nothing was installed; check that this server can reach the gateway's admin port, and that --fingerprint is the gateway's")
	}
	return err
}

// Run is the agent. It returns nil when ctx is done, when protection has ended and the agent has
// removed itself, and in a copy of the protected server. After ctx is done, the kernel keeps
// tracking changes for the next agent.
func Run(ctx context.Context, log *slog.Logger) error {
	h := host.Host{}
	if err := requireRoot(); err != nil {
		return err
	}

	in, err := load(h)
	if err != nil {
		return err
	}

	if in.isCopiedTo(h) {
		log.Warn("not starting, because this machine is a copy of the protected server or has new hardware",
			"machine", in.Machine, "to_remove_the_agent", "weir protect server --remove")
		return nil
	}

	held, err := lock(h)
	if err != nil {
		return err
	}
	defer held.Close()

	if err := Thaw(); err != nil {
		log.Error("a file system may still be frozen", "err", err)
	}

	gateway, err := in.connect()
	if err != nil {
		return err
	}
	defer gateway.Close()

	s := &source{installation: in, host: h, log: log}
	defer s.close()

	log.Info("the agent has started", "machine", in.Machine, "gateway", in.Gateway)
	err = s.run(ctx, remote.Target{Client: gateway})
	if errors.Is(err, protect.ErrEnded) {
		log.Info("the agent has removed itself from this server", "err", err)
	} else if ctx.Err() == nil {
		return err
	}

	return nil
}

// ServeFreezer is the body of the process that the agent starts for a freeze.
func ServeFreezer(ctx context.Context, in io.Reader, out io.Writer) error {
	return freeze.Serve(ctx, in, out)
}

// Removed is the result of Remove.
type Removed struct {
	Machine string `json:"machine,omitempty"` // empty if no agent was installed
	Copy    bool   `json:"copy,omitempty"`    // this machine is a copy, so the protection of the original continues
	Warning string `json:"warning,omitempty"` // why the gateway was not informed

	Prepared bool `json:"prepared,omitempty"` // the files of Prepare remain
}

// Remove stops the agent, removes everything that it has put on the server, and stops the
// protection at the gateway if it can. Recovery points are kept.
func Remove(ctx context.Context) (Removed, error) {
	if err := requireRoot(); err != nil {
		return Removed{}, err
	}
	return remove(ctx, host.Host{})
}

func remove(ctx context.Context, h host.Host) (Removed, error) {
	in, unreadable := load(h)
	out := Removed{
		Machine:  in.Machine,
		Copy:     unreadable == nil && in.isCopiedTo(h),
		Prepared: prepare.Inspect(h, nil).Installed,
	}

	if hasUnit(h) {
		if err := systemctl(ctx, h, "stop", Unit); err != nil {
			return out, err
		}
	}

	held, err := lock(h)
	if errors.Is(err, errRunning) {
		return out, api.Advise(fmt.Errorf("%w: %w", api.ErrConflict, err), "first stop the agent that was started with --run")
	} else if err != nil {
		return out, err
	}
	defer held.Close()

	if err := removeFiles(ctx, h); err != nil || out.Copy || errors.Is(unreadable, errNotInstalled) {
		return out, err
	}
	if err = unreadable; err == nil {
		err = stopAtGateway(ctx, in.Settings)
	}
	if err != nil {
		out.Warning = err.Error()
	}
	return out, nil
}

func stopAtGateway(ctx context.Context, s Settings) error {
	gateway, err := s.connect()
	if err != nil {
		return err
	}
	defer gateway.Close()

	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()

	if _, err := client.Do(ctx, gateway, calls.StopProtection, calls.OfMachine{Machine: s.Machine}); err != nil {
		return err
	}

	_, err = remote.Target{Client: gateway}.Report(ctx, s.Machine, api.ProtectorReport{Removed: true})
	return err
}
