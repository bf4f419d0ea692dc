package vm

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/weirstor/weir/appliance/machine/virt/qmp"
)

// pausedBitmap names an unused bitmap that records in QEMU itself that Quiesce has paused the VM,
// in case the state is lost.
func (c Config) pausedBitmap() string { return c.prefix() + "paused" }

// Quiesce implements protect.Quiescer by pausing the VM, unless it is paused or shut off already.
func (s *Source) Quiesce(ctx context.Context) error {
	return withHypervisor(ctx, s.config, func(ctx context.Context, h hypervisor) error {
		inv, err := h.inspect(ctx)
		if err != nil || !inv.Running || inv.Paused {
			return err
		}
		if len(inv.Disks) == 0 {
			return errNoDisk
		}
		if err := s.update(func(st *state) { st.Paused = true }); err != nil {
			return err
		}

		mark := qmp.Args{"node": inv.Disks[0].Node, "name": s.config.pausedBitmap(), "disabled": true}
		if err := ignoreRefusal(h.monitor(ctx, "block-dirty-bitmap-add", mark, nil)); err != nil { // it may exist already
			return err
		}
		return h.setPaused(ctx, true)
	})
}

// Resume implements protect.Quiescer. It resumes the VM only if Quiesce has paused it.
func (s *Source) Resume(ctx context.Context) error {
	paused := s.state.Paused
	err := withHypervisor(ctx, s.config, func(ctx context.Context, h hypervisor) error {
		if running, err := h.running(ctx); err != nil || !running {
			return err
		}

		nodes, err := blockNodes(ctx, h)
		paused = paused || slices.ContainsFunc(nodes, func(n blockNode) bool { return n.hasBitmap(s.config.pausedBitmap()) })
		if !paused {
			return err
		}

		inv, err := h.inspect(ctx)
		if err == nil && inv.Paused {
			err = h.setPaused(ctx, false)
		}
		if err != nil {
			return err
		}
		return removeBitmaps(ctx, h, s.config.pausedBitmap())
	})
	switch {
	case err == nil || errors.Is(err, errGone) || errors.Is(err, errMigrated):
		return s.update(func(st *state) { st.Paused = false })
	case paused:
		return fmt.Errorf("resuming the VM after the cutover was rolled back: %w", err)
	}

	return err
}
