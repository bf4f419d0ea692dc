package server

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/weirstor/weir/appliance/protect/server/freeze"
	"github.com/weirstor/weir/appliance/protect/server/host"
	"github.com/weirstor/weir/appliance/protect/server/tracker"
	"github.com/weirstor/weir/intercept/durable"
)

// Unit is the name of the agent's systemd unit.
const Unit = "weir-protect.service"

// The files of the agent.
const (
	settingsFile = "/etc/weir-protect.json"
	unitFile     = "/etc/systemd/system/" + Unit
	programFile  = "/usr/local/sbin/weir-protect" // a copy, so that the original may be moved or deleted
	runDir       = "/run/weir-protect"            // locked by the running agent; it holds the freezer's records
	cutoverDir   = runDir + "/cutover"            // exists while a cutover has frozen the server, and holds the records of that freeze
	pinDir       = "/sys/fs/bpf/weir-protect"
)

// unitText has no sandbox options, because they would hide mounts from the agent or make them
// read-only for its self-test.
const unitText = `[Unit]
Description=Weir agent that copies this server's disks
Wants=network-online.target
After=network-online.target
StartLimitIntervalSec=0

[Service]
Type=exec
ExecStart=` + programFile + ` protect server --run
ExecStopPost=-` + programFile + ` protect server --thaw
Restart=on-failure
RestartSec=5

[Install]
WantedBy=multi-user.target
`

func systemctl(ctx context.Context, h host.Host, args ...string) error {
	if out, err := exec.CommandContext(ctx, h.Path("/bin/systemctl"), args...).CombinedOutput(); err != nil {
		return fmt.Errorf("systemctl %s: %w: %s", strings.Join(args, " "), err, strings.TrimSpace(string(out)))
	}
	return nil
}

// installUnit installs the running program as a service, and starts or restarts it.
func installUnit(ctx context.Context, h host.Host) error {
	self, err := os.Open(h.Path("/proc/self/exe"))
	if err != nil {
		return err
	}
	defer self.Close()

	if err := os.MkdirAll(h.Path(filepath.Dir(programFile)), 0o755); err != nil {
		return err
	}
	if err := durable.ReplaceWith(h.Path(programFile), 0o755, func(w io.Writer) error { _, err := io.Copy(w, self); return err }); err != nil {
		return err
	}
	if err := durable.ReplaceWith(h.Path(unitFile), 0o644, func(w io.Writer) error { _, err := io.WriteString(w, unitText); return err }); err != nil {
		return err
	}

	for _, args := range [][]string{{"daemon-reload"}, {"enable", Unit}, {"restart", Unit}} {
		if err := systemctl(ctx, h, args...); err != nil {
			return err
		}
	}

	return nil
}

func hasUnit(h host.Host) bool {
	_, err := os.Stat(h.Path(unitFile))
	return err == nil && h.HasSystemd()
}

// removeFiles removes the tracking and every file of the agent, but does not stop the calling
// agent. It can be repeated.
func removeFiles(ctx context.Context, h host.Host) error {
	if err := endStop(h); err != nil {
		return err
	}
	if err := errors.Join(freeze.Thaw(h.Path(runDir)), tracker.Remove(h.Path(pinDir))); err != nil {
		return err
	}

	unit := hasUnit(h)
	if unit {
		if err := systemctl(ctx, h, "disable", Unit); err != nil {
			return err
		}
	}

	for _, path := range []string{unitFile, programFile, settingsFile, runDir} {
		if err := os.RemoveAll(h.Path(path)); err != nil {
			return err
		}
	}

	if unit {
		return systemctl(ctx, h, "daemon-reload")
	}
	return nil
}

var errRunning = errors.New("an agent is already running on this server")

// lock keeps other agents out until the returned file is closed.
func lock(h host.Host) (*os.File, error) {
	if err := os.MkdirAll(h.Path(runDir), 0o700); err != nil {
		return nil, err
	}

	f, err := os.Open(h.Path(runDir))
	if err != nil {
		return nil, err
	}

	if err := unix.Flock(int(f.Fd()), unix.LOCK_EX|unix.LOCK_NB); err != nil {
		_ = f.Close() // it was only read
		if errors.Is(err, unix.EWOULDBLOCK) {
			return nil, errRunning
		}
		return nil, fmt.Errorf("locking %s: %w", runDir, err)
	}

	return f, nil
}

// Thaw ends a freeze that a killed agent has left behind, except that of a cutover.
func Thaw() error { return freeze.Thaw(runDir) }
