package vm

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/machine/power"
	"github.com/weirstor/weir/appliance/machine/virt/qmp"
	"github.com/weirstor/weir/target/shell"
)

// pausedBitmap names an unused bitmap that records in QEMU itself that Quiesce has paused the VM,
// in case the state is lost.
func (c Config) pausedBitmap() string { return c.prefix() + "paused" }

const shutdownPatience = 5 * time.Minute

func (c Config) power() power.Domain { return power.Domain{Libvirt: c.Libvirt, UUID: c.UUID} }

// Quiesce implements protect.Quiescer. It shuts the guest down, and leaves the VM paused, so that the
// dirty bitmaps survive. A VM that is paused or off stays as it is. Without libvirt, a shutdown would
// end QEMU for good, so the VM is only paused.
func (s *Source) Quiesce(ctx context.Context) error {
	mustHalt := false
	err := withHypervisor(ctx, s.config, func(ctx context.Context, h hypervisor) error {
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
		if mustHalt = s.config.QMP == ""; mustHalt {
			return nil
		}
		return h.setPaused(ctx, true)
	})
	if err != nil || !mustHalt {
		return err
	}

	if err := s.config.power().HaltGuest(ctx, s.patience); err != nil {
		return api.WithAdvice(err, api.Step("shut the guest down yourself, and repeat the command. "+
			"To move it as after a power failure instead, first run on its host",
			shell.Join("virsh", "-c", s.config.Libvirt, "suspend", s.config.UUID)))
	}

	found, err := s.config.power().Describe(ctx)
	s.poweredOff = err == nil && !found.On // as with on_reboot=destroy
	return err
}

// Resume implements protect.Quiescer. It resumes or starts the VM only if Quiesce has stopped it.
func (s *Source) Resume(ctx context.Context) error {
	if s.poweredOff {
		if err := s.config.power().Start(ctx); err != nil {
			return fmt.Errorf("starting the VM after the cutover was rolled back: %w", err)
		}
		s.poweredOff = false
	}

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
