package appliance

import (
	"context"
	"errors"
	"fmt"
	"os"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/internal/gate"
	"github.com/weirstor/weir/intercept/ident"
)

// Hooks of a consistent point, programs in DATA/hooks: before it is sealed, and after that in any case.
const (
	hookFreeze = "freeze"
	hookThaw   = "thaw"
)

// ConsistentSnapshot implements admin.Snapshots.
func (s *points) ConsistentSnapshot(ctx context.Context, group, name string) (api.Snapshot, error) {
	g, err := s.groups.find(group)
	if err == nil {
		err = g.canFreeze()
	}
	if err != nil {
		return api.Snapshot{}, err
	}
	return g.makePoint(ctx, name, func(ctx context.Context, name string) (end ident.Seq, err error) {
		err = g.whileFrozen(ctx, name, func() (err error) {
			end, err = g.path.Seal(ctx, name)
			return err
		})
		return end, err
	})
}

// canFreeze refuses a group that lacks one of the hooks.
func (g *group) canFreeze() error {
	for _, hook := range []string{hookFreeze, hookThaw} {
		path := g.hooks.path(hook)
		if _, err := os.Stat(path); err != nil {
			return api.Advise(fmt.Errorf("%w: the hook %s is missing: %w", api.ErrConflict, hook, err),
				"make %s and %s; samples are in /usr/share/doc/weir/examples", g.hooks.path(hookFreeze), g.hooks.path(hookThaw))
		}
	}
	return nil
}

// whileFrozen calls seal between freeze and thaw. It thaws whatever came of the rest, for a freeze that failed may be half done. One
// that does not thaw is an error, and the point is there all the same; it thaws again at the next start, as it does when the
// process ends meanwhile. One at a time: the thaw of one would end the rest of another.
func (g *group) whileFrozen(ctx context.Context, name string, seal func() error) error {
	return g.hooks.whileFrozen(ctx, g.gate, name, seal)
}

func (h *hooks) whileFrozen(ctx context.Context, operations *gate.Gate, name string, seal func() error) error {
	if !h.resting.TryLock() {
		return api.Advise(fmt.Errorf("%w: the applications of the source are being brought to rest, or given back", api.ErrConflict), "try again in a moment")
	}
	defer h.resting.Unlock()
	// A cutover that starts from here on waits for the lock before it stops the applications, so the thaw cannot undo that.
	ctx, end, err := operations.Begin(ctx, gate.Op{Kind: gate.Freeze})
	if err != nil {
		return err
	}
	defer end()
	if err := h.owe(hookThaw); err != nil {
		return err
	}
	env := "WEIR_POINT=" + name
	err = h.run(ctx, hookFreeze, env)
	if err == nil {
		err = seal()
	}
	return errors.Join(err, h.giveBack(context.WithoutCancel(ctx), hookThaw, env))
}
