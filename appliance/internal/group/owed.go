package group

import (
	"context"
	"fmt"
	"slices"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/internal/daemon"
	"github.com/weirstor/weir/target/backoff"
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
