package group

import (
	"context"
	"errors"
	"fmt"
	"os"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/internal/gate"
)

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
