package group

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/internal/daemon"
)

const (
	hookTimeout = 5 * time.Minute
	hookGrace   = 5 * time.Second // for what a hook that was ended leaves open
	hookOutput  = 4 << 10         // bytes of its output that an error tells
)

// hooks runs the programs with which the operator of a group brings its applications to rest and back. The group owns it. It guards
// that they rest for one reason at a time, and notes in the group's record what it owes them.
type hooks struct {
	home      *Home
	proc      *daemon.Process
	diverged  *divergence
	exclusive sync.Mutex
}

// Path is where a hook lies. No group runs those of another: they stop servers.
func (h *hooks) Path(name string) string {
	if h.home.Name == api.DefaultGroup {
		return filepath.Join(h.proc.Config.Data, "hooks", name)
	}
	return filepath.Join(h.proc.Config.Data, "hooks", "groups", h.home.Name, name)
}

// Run runs a hook, if there is one, with env added to the environment, and waits for its end. Who
// may write to the data folder decides what runs; no call of the API does.
func (h *hooks) Run(ctx context.Context, name string, env ...string) error {
	path := h.Path(name)
	if _, err := os.Stat(path); errors.Is(err, os.ErrNotExist) {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, hookTimeout)
	defer cancel()
	c := daemon.HookCommand(ctx, path)
	c.Env = append(append(os.Environ(), "WEIR_GROUP="+h.home.Name, "WEIR_HOOK="+name), env...)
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
	h.proc.Log.Info("hook has run", "group", h.home.Name, "hook", name, "error", err, "output", lastPart(out))
	if err != nil {
		return api.Advise(fmt.Errorf("hook %s: %w: %s", name, err, lastPart(out)), "see what %s does, and try again", path)
	}
	return nil
}

// Quiesce runs the quiesce hook, after any freeze, thaw or pending hook has finished.
func (h *hooks) Quiesce(ctx context.Context) error {
	h.exclusive.Lock()
	defer h.exclusive.Unlock()
	return h.Run(ctx, HookQuiesce)
}

// HookLine is one line of a list in a hook's environment. New places have no line ends; one in the name of an older disk is
// written as \n, so that it makes no entry of its own.
func HookLine(volume, value string) string {
	return volume + "=" + strings.ReplaceAll(value, "\n", `\n`)
}

func lastPart(out []byte) string {
	if len(out) > hookOutput {
		out = out[len(out)-hookOutput:]
	}
	return strings.TrimSpace(string(out))
}

// Hooks of a cutover, programs in DATA/hooks: before writes are held, when they go on because nothing came of it, and to
// start the destination.
const (
	HookQuiesce = "quiesce"
	HookResume  = "resume"
	HookStart   = "start"

	HookReturned = "returned" // the group is back, and its volumes take writes
)
