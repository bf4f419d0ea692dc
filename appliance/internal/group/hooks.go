package group

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/internal/daemon"
	"github.com/weirstor/weir/appliance/internal/gate"
	"github.com/weirstor/weir/target/backoff"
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

// MarkPending notes a hook that gives the source back to its applications, before something keeps them from it: whatever happens to
// this process, the next one runs it. Durable on return.
func (h *hooks) MarkPending(hook string) error {
	if slices.Contains(h.home.Record.Get().Owed, hook) {
		return nil
	}
	return h.home.Record.Change(func(f *Record) { f.Owed = append(slices.Clone(f.Owed), hook) })
}

// runPending runs a hook that is owed; it is owed until it has succeeded.
func (h *hooks) runPending(ctx context.Context, hook string, env ...string) error {
	if err := h.Run(ctx, hook, env...); err != nil {
		h.home.Event("error", "hook."+hook, fmt.Sprintf("the applications of the source may still be at rest: %v", err))
		return err
	}
	return h.home.Record.Change(func(f *Record) {
		f.Owed = slices.DeleteFunc(slices.Clone(f.Owed), func(h string) bool { return h == hook })
	})
}

// startPending runs the hooks that an earlier process has not come to. They may need the frontends, and take long: nobody waits for them.
func (h *hooks) startPending(c *daemon.Closers) {
	owed := h.home.Record.Get().Owed
	if len(owed) == 0 {
		return
	}
	h.exclusive.Lock()
	c.Run("hooks that are owed", func(ctx context.Context) {
		defer h.exclusive.Unlock()
		for _, hook := range owed {
			if hook == HookReturned {
				h.runReturned(ctx)
				continue
			}
			h.home.Event("warning", "hook."+hook, "the process has ended while the applications of the source were at rest: running the hook "+hook)
			_ = h.runPending(ctx, hook) // it has told of its failure, and stays owed
		}
	})
}

// runReturned runs the hook of a group that has come back, once its volumes can be attached and the group is the gateway's.
func (h *hooks) runReturned(ctx context.Context) {
	for h.proc.Phase() == api.HealthStarting || !h.home.Shared.Owner.Serves(h.home.Name) || h.home.Record.Get().Act != ActNone {
		if backoff.Sleep(ctx, daemon.StartPoll) != nil {
			return
		}
	}
	if err := h.diverged.Get(); err != nil {
		h.home.Event("warning", "hook."+HookReturned, fmt.Sprintf("the hook waits for the group, which is not back: %v", err))
		return
	}
	_ = h.runPending(ctx, HookReturned) // it has told of its failure, and stays owed
}

// Hooks of a consistent point, programs in DATA/hooks: before it is sealed, and after that in any case.
const (
	HookFreeze = "freeze"
	HookThaw   = "thaw"
)

// CanFreeze refuses a group that lacks one of the hooks.
func (g *Group) CanFreeze() error {
	for _, hook := range []string{HookFreeze, HookThaw} {
		path := g.Hooks.Path(hook)
		if _, err := os.Stat(path); err != nil {
			return api.Advise(fmt.Errorf("%w: the hook %s is missing: %w", api.ErrConflict, hook, err),
				"make %s and %s; samples are in /usr/share/doc/weir/examples", g.Hooks.Path(HookFreeze), g.Hooks.Path(HookThaw))
		}
	}
	return nil
}

// WhileFrozen calls seal between freeze and thaw. It thaws whatever came of the rest, for a freeze that failed may be half done. One
// that does not thaw is an error, and the point is there all the same; it thaws again at the next start, as it does when the
// process ends meanwhile. One at a time: the thaw of one would end the rest of another.
func (g *Group) WhileFrozen(ctx context.Context, name string, seal func() error) error {
	return g.Hooks.whileFrozen(ctx, g.Gate, name, seal)
}

func (h *hooks) whileFrozen(ctx context.Context, operations *gate.Gate, name string, seal func() error) error {
	if !h.exclusive.TryLock() {
		return api.Advise(fmt.Errorf("%w: the applications of the source are being brought to rest, or given back", api.ErrConflict), "try again in a moment")
	}
	defer h.exclusive.Unlock()
	// A cutover that starts from here on waits for the lock before it stops the applications, so the thaw cannot undo that.
	ctx, end, err := operations.Begin(ctx, gate.Op{Kind: gate.Freeze})
	if err != nil {
		return err
	}
	defer end()
	if err := h.MarkPending(HookThaw); err != nil {
		return err
	}
	env := "WEIR_POINT=" + name
	err = h.Run(ctx, HookFreeze, env)
	if err == nil {
		err = seal()
	}
	return errors.Join(err, h.runPending(context.WithoutCancel(ctx), HookThaw, env))
}
