package systemd

import (
	"context"
	"fmt"
	"time"

	"github.com/coreos/go-systemd/v22/daemon"
)

// The states of sd_notify(3).
const (
	Ready    = daemon.SdNotifyReady
	Stopping = daemon.SdNotifyStopping
)

// Notify reports a state to the service manager, if there is one.
func Notify(state string) error {
	if _, err := daemon.SdNotify(false, state); err != nil {
		return fmt.Errorf("service manager: %w", err)
	}
	return nil
}

// WatchdogInterval returns half the service manager's watchdog timeout, or 0 if the watchdog is
// off.
func WatchdogInterval() time.Duration {
	timeout, _ := daemon.SdWatchdogEnabled(false) // a malformed setting counts as off
	return timeout / 2
}

// Watch sends a keep-alive to the service manager every interval until ctx ends. The service
// manager restarts a process whose keep-alives stop. If interval is 0, Watch returns at once.
func Watch(ctx context.Context, interval time.Duration, failed func(error)) {
	if interval <= 0 {
		return
	}

	tick := time.NewTicker(interval)
	defer tick.Stop()

	for {
		if err := Notify(daemon.SdNotifyWatchdog); err != nil {
			failed(err)
		}
		select {
		case <-ctx.Done():
			return
		case <-tick.C:
		}
	}
}
