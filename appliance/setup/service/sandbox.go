package service

import (
	"context"
	"crypto/rand"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
)

// lifecycle matches the settings that say how a service is started, supervised and stopped. All
// others describe its environment.
var lifecycle = regexp.MustCompile(`^(Exec(Start|Stop|Reload|Condition)|Type|Restart|Timeout|Watchdog|RuntimeDirectory|PIDFile|Sockets|Standard)`)

// environmentOf returns the lines of a unit and its drop-ins that determine the user, the limits
// and the sandbox.
func environmentOf(unit string) string {
	var section string
	var b strings.Builder
	for line := range strings.Lines(strings.ReplaceAll(unit, "\\\n", " ")) {
		switch line = strings.TrimSpace(line); {
		case strings.HasPrefix(line, "["):
			section = line
		case section == "[Service]" && !lifecycle.MatchString(line):
			b.WriteString(line + "\n")
		}
	}
	return b.String()
}

// RunInSandbox runs the installed weir with the user, limits and sandbox of the service, which need
// not be running. It returns the standard output. The arguments must need no quoting.
//
// It writes a temporary unit, because systemd-run does not merge repeated settings in the way that
// drop-ins do.
func (r Role) RunInSandbox(ctx context.Context, args ...string) ([]byte, error) {
	text, err := exec.CommandContext(ctx, "systemctl", "cat", r.Unit()).Output()
	if err != nil {
		return nil, fmt.Errorf("reading the unit %s: %w", r.Unit(), err)
	}

	dir, err := os.MkdirTemp("/run", "weir-check-")
	if err != nil {
		return nil, err
	}
	defer os.RemoveAll(dir)

	name, stdout, stderr := "weir-check-"+rand.Text()[:8]+".service", filepath.Join(dir, "stdout"), filepath.Join(dir, "stderr")
	unit := fmt.Sprintf("[Unit]\nCollectMode=inactive-or-failed\n[Service]\n%sType=oneshot\nTimeoutStartSec=10min\nStandardOutput=file:%s\nStandardError=file:%s\nExecStart=/usr/bin/weir %s\n",
		environmentOf(string(text)), stdout, stderr, strings.Join(args, " "))
	path := filepath.Join("/run/systemd/system", name)
	if err := os.WriteFile(path, []byte(unit), 0o644); err != nil { // systemd shows every unit to all users
		return nil, err
	}
	defer os.Remove(path)

	if err := Run(ctx, "systemctl", "start", name); err != nil {
		if message, _ := os.ReadFile(stderr); len(message) > 0 {
			return nil, fmt.Errorf("in the sandbox of %s: %s", r.Unit(), strings.TrimSpace(string(message)))
		}
		return nil, err
	}

	return os.ReadFile(stdout)
}
