package appliance

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"time"

	"github.com/weirstor/weir/admin/api"
)

const (
	hookTimeout = 5 * time.Minute
	hookGrace   = 5 * time.Second // for what a hook that was ended leaves open
	hookOutput  = 4 << 10         // bytes of its output that an error tells
)

func (s *System) hookPath(name string) string { return filepath.Join(s.cfg.Data, "hooks", name) }

// runHook runs the program DATA/hooks/NAME, if there is one, with env added to the environment, and waits for its end. Who
// may write to the data folder decides what runs; no call of the API does.
func (s *System) runHook(ctx context.Context, name string, env ...string) error {
	path := s.hookPath(name)
	if _, err := os.Stat(path); errors.Is(err, os.ErrNotExist) {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, hookTimeout)
	defer cancel()
	c := hookCommand(ctx, path)
	c.Env = append(append(os.Environ(), "WEIR_GROUP="+groupName, "WEIR_HOOK="+name), env...)
	// Of a group of its own: what the hook has started ends with it and can not freeze what is thawed by then, and a Ctrl-C at
	// the terminal of weir ends no thaw.
	c.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	c.Cancel = func() error {
		if err := syscall.Kill(-c.Process.Pid, syscall.SIGKILL); !errors.Is(err, syscall.ESRCH) {
			return err
		}
		return os.ErrProcessDone
	}
	c.WaitDelay = hookGrace
	out, err := c.CombinedOutput()
	s.log.Info("hook has run", "hook", name, "error", err, "output", lastPart(out))
	if err != nil {
		return api.Advise(fmt.Errorf("hook %s: %w: %s", name, err, lastPart(out)), "see what %s does, and try again", path)
	}
	return nil
}

// hookLine is one line of a list in a hook's environment. New places have no line ends; one in the name of an older disk is
// written as \n, so that it makes no entry of its own.
func hookLine(volume, value string) string {
	return volume + "=" + strings.ReplaceAll(value, "\n", `\n`)
}

func lastPart(out []byte) string {
	if len(out) > hookOutput {
		out = out[len(out)-hookOutput:]
	}
	return strings.TrimSpace(string(out))
}
