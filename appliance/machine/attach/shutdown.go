package attach

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os/exec"
	"strings"
	"time"

	"github.com/weirstor/weir/target/backoff"
	"github.com/weirstor/weir/target/nbd/client"
)

// The limits of a shutdown. docs/reference/attach.md states them, and TimeoutStopSec of
// weir-attach@.service must exceed usersLimit.
const (
	outageLimit = time.Minute      // how long a shutdown waits for an unreachable server
	usersLimit  = 10 * time.Minute // how long it waits for the programs that use a device
)

// errAbandoned ends Stay after it has disconnected the device for a shutdown.
var errAbandoned = errors.New("the device was disconnected for the shutdown")

// shuttingDown reports whether systemd is shutting this computer down.
func shuttingDown(ctx context.Context) bool {
	state, _ := exec.CommandContext(ctx, "systemctl", "is-system-running").Output() // fails in most states
	return strings.TrimSpace(string(state)) == "stopping"
}

// outage is a period in which the server is unavailable.
type outage struct {
	since      time.Time // zero if the server is available
	inShutdown time.Time // when the period was first seen during a shutdown
	broken     bool      // a connection has broken since the last successful repair
}

// record notes the result of a repair, and reports whether the server is unavailable. A refusal of
// new connections alone does not count, because the existing ones may work, as after a restart of
// the service on a Unix socket.
func (o *outage) record(attempt error) bool {
	if attempt == nil {
		*o = outage{}
		return false
	}

	_, refused := errors.AsType[*client.OptionError](attempt)
	if refused && !o.broken {
		*o = outage{}
		return false
	}

	if o.since.IsZero() {
		o.since = time.Now()
	}
	return true
}

// limitShutdown disconnects the device and returns errAbandoned if the server has been unavailable
// for outageLimit of a shutdown. Until then, the programs that wait for the device cannot end.
// attempt is the result of the last repair.
func (s *supervisor) limitShutdown(ctx context.Context, attempt error) error {
	if !s.outage.record(attempt) {
		return nil
	}

	if s.outage.inShutdown.IsZero() {
		if shuttingDown(ctx) {
			s.outage.inShutdown = time.Now()
			s.log.Warn("the shutdown waits for the gateway", "limit", outageLimit)
		}
		return nil
	}

	if time.Since(s.outage.inShutdown) < outageLimit {
		return nil
	}

	s.log.Error("the gateway is unreachable, so the shutdown continues without it; "+
		"data that was not synced before the outage is not written",
		"unreachable_since", s.outage.since, "mounts", stackOn(s.device.index).mounts())
	if err := s.commands.disconnect(s.device.index); err != nil {
		return fmt.Errorf("disconnect %s: %w", s.device.Path, err)
	}
	return errAbandoned
}

// DetachAtStop is DetachWhenUnused, unless the computer is shutting down. Then the network and a
// local gateway stop as soon as the caller returns. DetachAtStop therefore waits for the programs
// that use the device, unmounts its file systems, flushes it and disconnects it. After usersLimit,
// it disconnects the device in any case, and returns ErrBusy.
func DetachAtStop(ctx context.Context, device string, log *slog.Logger) error {
	if !shuttingDown(ctx) {
		return DetachWhenUnused(device)
	}

	index, err := Index(device)
	if err != nil {
		return err
	}

	k, err := openKernel()
	if err != nil {
		return err
	}
	defer k.close()

	// An unmount or a flush that waits for the server ends only when the device is disconnected.
	ctx, cancel := context.WithTimeout(ctx, usersLimit)
	defer cancel()

	disconnected := make(chan error, 1)
	context.AfterFunc(ctx, func() { disconnected <- k.disconnect(index) })

	err = release(ctx, index, log.With("device", path(index)))
	cancel()
	disconnectErr := <-disconnected

	if err != nil {
		return fmt.Errorf("%s is disconnected, and data that was not synced is not written: %w", path(index), err)
	}
	return disconnectErr
}

// release unmounts the file systems on a device as they become unused, and then flushes it.
func release(ctx context.Context, index int, log *slog.Logger) error {
	for first := true; ; first = false {
		devices := stackOn(index)
		err := devices.release()
		if !errors.Is(err, ErrBusy) {
			return err
		}

		if first {
			log.Info("the shutdown waits for the programs that use the device", "limit", usersLimit, "err", err)
		}

		// If the limit passes, the disconnection must find as little unwritten data as possible.
		_ = devices.syncMounts()
		if backoff.Sleep(ctx, time.Second) != nil {
			return err
		}
	}
}
