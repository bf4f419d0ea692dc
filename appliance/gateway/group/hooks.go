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
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/gateway/gate"
	"github.com/weirstor/weir/appliance/internal/daemon"
	"github.com/weirstor/weir/target/backoff"
)

const (
	hookTimeout = 5 * time.Minute
	hookOutput  = 4 << 10 // bytes of a hook's output that an error includes
)

// hooks runs the operator's programs that pause and resume a group's applications. It ensures that
// they are paused for only one reason at a time, and stores in the group's record which hooks must
// still run.
type hooks struct {
	home      *Home
	proc      *daemon.Process
	diverged  *divergence
	exclusive sync.Mutex
}

// Path returns the path of a hook. Groups never share hooks, because hooks stop servers.
func (h *hooks) Path(name string) string {
	if h.home.Name == api.DefaultGroup {
		return filepath.Join(h.proc.Config.Data, "hooks", name)
	}
	return filepath.Join(h.proc.Config.Data, "hooks", "groups", h.home.Name, name)
}

// Run runs a hook, if it exists, with env added to its environment, and waits for it. Only write
// access to the data directory determines what runs; no API call does.
func (h *hooks) Run(ctx context.Context, name string, env ...string) error {
	path := h.Path(name)
	if _, err := os.Stat(path); errors.Is(err, os.ErrNotExist) {
		return nil
	}

	ctx, cancel := context.WithTimeout(ctx, hookTimeout)
	defer cancel()

	c := daemon.HookCommand(ctx, path)
	c.Env = append(append(os.Environ(), "WEIR_GROUP="+h.home.Name, "WEIR_HOOK="+name), env...)
	daemon.KillWithChildren(c) // so that no child can freeze anything after the thaw
	out, err := c.CombinedOutput()
	h.proc.Log.Info("hook has run", "group", h.home.Name, "hook", name, "err", err, "output", lastPart(out))

	if err != nil {
		return api.Advise(fmt.Errorf("hook %s: %w: %s", name, err, lastPart(out)), "check what %s is doing, and try again", path)
	}
	return nil
}

// Quiesce runs the quiesce hook, after any freeze, thaw or pending hook has finished.
func (h *hooks) Quiesce(ctx context.Context) error {
	h.exclusive.Lock()
	defer h.exclusive.Unlock()
	return h.Run(ctx, HookQuiesce)
}

// HookLine formats one line of a list in a hook's environment. The path of an older disk may
// contain a newline, which is escaped as \n so that it does not start another entry.
func HookLine(volume, value string) string {
	return volume + "=" + strings.ReplaceAll(value, "\n", `\n`)
}

func lastPart(out []byte) string {
	if len(out) > hookOutput {
		out = out[len(out)-hookOutput:]
	}
	return strings.TrimSpace(string(out))
}

// The hooks of a cutover, which are programs in DATA/hooks. They run before writes are held, after
// a rollback, and to start the destination.
const (
	HookQuiesce = "quiesce"
	HookResume  = "resume"
	HookStart   = "start"

	HookReturned = "returned" // runs after a failback, when the volumes accept writes
)

// MarkPending durably records that a thaw or resume hook must still run, even after a restart. Call
// it before the applications are paused.
func (h *hooks) MarkPending(hook string) error {
	if slices.Contains(h.home.Record.Get().Owed, hook) {
		return nil
	}
	return h.home.Record.Change(func(f *Record) { f.Owed = append(slices.Clone(f.Owed), hook) })
}

// runPending runs a pending hook, which stays pending until it succeeds.
func (h *hooks) runPending(ctx context.Context, hook string, env ...string) error {
	if err := h.Run(ctx, hook, env...); err != nil {
		h.home.Event("error", "hook."+hook, fmt.Sprintf("the applications on the source may still be paused: %v", err))
		return err
	}
	return h.home.Record.Change(func(f *Record) {
		f.Owed = slices.DeleteFunc(slices.Clone(f.Owed), func(h string) bool { return h == hook })
	})
}

// startPending runs the hooks that an earlier process left pending. It does so in the background,
// because they may need the frontends and may take long.
func (h *hooks) startPending(c *daemon.Closers) {
	owed := h.home.Record.Get().Owed
	if len(owed) == 0 {
		return
	}

	h.exclusive.Lock()
	c.Run("pending hooks", func(ctx context.Context) {
		defer h.exclusive.Unlock()
		for _, hook := range owed {
			if hook == HookReturned {
				h.runReturned(ctx)
				continue
			}
			h.home.Event("warning", "hook."+hook, "the gateway stopped while the applications on the source were paused: running the hook "+hook)
			_ = h.runPending(ctx, hook) // a failure is published, and the hook stays pending
		}
	})
}

// runReturned runs the returned hook after a failback, once the volumes can be attached and this
// gateway holds the group.
func (h *hooks) runReturned(ctx context.Context) {
	for h.proc.Phase() == api.HealthStarting || !h.home.Shared.Owner.Serves(h.home.Name) || h.home.Record.Get().Act != ActNone {
		if backoff.Sleep(ctx, daemon.StartPoll) != nil {
			return
		}
	}
	if err := h.diverged.Get(); err != nil {
		h.home.Event("warning", "hook."+HookReturned, fmt.Sprintf("the hook is waiting for the group, which is not open yet: %v", err))
		return
	}
	_ = h.runPending(ctx, HookReturned) // a failure is published, and the hook stays pending
}

// The hooks of a consistent snapshot, which are programs in DATA/hooks. Freeze runs before the
// seal, and thaw always runs afterwards.
const (
	HookFreeze = "freeze"
	HookThaw   = "thaw"
)

// CanFreeze returns an error unless the group has both a freeze hook and a thaw hook.
func (g *Group) CanFreeze() error {
	for _, hook := range []string{HookFreeze, HookThaw} {
		path := g.Hooks.Path(hook)
		if _, err := os.Stat(path); err != nil {
			return api.Advise(fmt.Errorf("%w: the hook %s is missing: %w", api.ErrConflict, hook, err),
				"create %s and %s; samples are in /usr/share/doc/weir/examples", g.Hooks.Path(HookFreeze), g.Hooks.Path(HookThaw))
		}
	}
	return nil
}

// WhileFrozen calls seal between the freeze and thaw hooks. It always thaws, because a failed
// freeze may be half done. A failed thaw is an error, although the point exists. It is repeated at
// the next start, as is a thaw that a crash prevented. Only one call runs at a time, because its
// thaw would end another call's freeze.
func (g *Group) WhileFrozen(ctx context.Context, name string, seal func() error) error {
	return g.Hooks.whileFrozen(ctx, g.Gate, name, seal)
}

func (h *hooks) whileFrozen(ctx context.Context, operations *gate.Gate, name string, seal func() error) error {
	if !h.exclusive.TryLock() {
		return api.Advise(fmt.Errorf("%w: the applications on the source are being paused or resumed", api.ErrConflict), "try again in a moment")
	}
	defer h.exclusive.Unlock()

	// A cutover that starts from here on waits for the lock before it stops the applications, so
	// the thaw cannot undo that.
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
	thawErr := h.runPending(context.WithoutCancel(ctx), HookThaw, env)
	return errors.Join(err, thawErr)
}
