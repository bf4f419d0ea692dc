package vm

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"

	"github.com/weirstor/weir/appliance/protect"
	"github.com/weirstor/weir/intercept/durable"
)

// Source is the protect.Source and protect.Quiescer of one VM.
type Source struct {
	machine string
	config  Config
	files   durable.Files
	dir     string
	state   state

	tidy      bool      // no round has left anything behind
	described inventory // by the latest Describe
	warnings  []string  // from the latest round
}

// NewSource returns the source of a machine. dir is an existing directory for its state, which no other Source uses.
func NewSource(machine string, c Config, files durable.Files, dir string, log *slog.Logger) *Source {
	st, err := loadState(dir)
	if err != nil {
		log.Warn("ignoring the damaged state of a protected VM; its disks may be compared in full", "machine", machine, "reason", err)
		st = state{}
	}
	return &Source{machine: machine, config: c, files: files, dir: dir, state: st}
}

// Check returns the identity of a VM, or why it cannot be protected. It changes nothing.
func Check(ctx context.Context, c Config) (identity string, err error) {
	inv, err := (&Source{config: c}).inspect(ctx)
	if err == nil && !inv.Running {
		err = inspectImages(ctx, &inv)
	}
	return inv.Identity, err
}

// inspect returns the VM as it is. If it is shut off, the properties of its images are missing.
func (s *Source) inspect(ctx context.Context) (inv inventory, err error) {
	err = withHypervisor(ctx, s.config, func(ctx context.Context, h hypervisor) (err error) {
		if inv, err = h.inspect(ctx); err != nil || !inv.Running {
			return err
		}
		return checkIOThreads(ctx, h)
	})
	switch {
	case err != nil:
		return inv, err
	case !inv.Running && s.config.QMP != "" && s.state.Last == nil:
		return inv, fmt.Errorf("no QEMU listens at %s; start the VM", s.config.QMP)
	case !inv.Running && s.config.QMP != "":
		inv = *s.state.Last
		inv.Running = false
	}
	if len(inv.Disks) == 0 {
		return inv, errors.New("the VM has no disk that can be protected")
	}
	return inv, nil
}

// Describe implements protect.Source. It first removes what an interrupted round has left behind.
func (s *Source) Describe(ctx context.Context) (protect.Machine, error) {
	warnings := slices.Clone(s.warnings)
	if err := s.Tidy(ctx); errors.Is(err, errFrozen) {
		warnings = append(warnings, err.Error())
	} else if err != nil {
		return protect.Machine{}, err
	}
	inv, err := s.inspect(ctx)
	if err == nil && !inv.Running {
		err = inspectImages(ctx, &inv)
		warnings = append(warnings, "the VM is shut off; its disks are read from their images")
	}
	if err != nil {
		return protect.Machine{}, err
	}
	s.described = inv
	return protect.Machine{Identity: inv.Identity, Disks: inv.sourceDisks(), Warnings: append(warnings, inv.Warnings...)}, nil
}

// Tidy ends the backup job and the freeze of a round that was interrupted together with its holder. A gateway calls it
// when it starts, because the guest is at risk until then.
func (s *Source) Tidy(ctx context.Context) error {
	if s.tidy && !thawIsDue(s.dir) {
		return nil
	}
	locked, err := lock(ctx, s.dir)
	if err != nil {
		return err
	}
	defer locked.Close()
	err = cleanUp(ctx, s.config, s.dir)
	s.tidy = err == nil
	return err
}

// Copy implements protect.Source.
func (s *Source) Copy(ctx context.Context, r *protect.Round) (result protect.Result, err error) {
	s.warnings = nil
	inv := s.described
	if inv.Running {
		result, inv, err = s.copyRunning(ctx, r)
	} else {
		result, err = s.copyStopped(ctx, r)
	}
	if err != nil {
		return result, err
	}
	if r.Last && inv.Running && !inv.Paused {
		return result, errors.New("another program has started or resumed the VM during the cutover")
	}
	if result.Definition, err = definition(s.machine, inv); err != nil {
		s.warnings = append(s.warnings, fmt.Sprintf("the VM's definition is not stored with its recovery points: %v", err))
	}
	return result, nil
}

// Sealed implements protect.Source. The old bitmaps are removed by the next round, which saves a connection.
func (s *Source) Sealed(context.Context, string) error { return nil }

// Quiesce implements protect.Quiescer by pausing the VM, unless it is paused or shut off already.
func (s *Source) Quiesce(ctx context.Context) error {
	return withHypervisor(ctx, s.config, func(ctx context.Context, h hypervisor) error {
		inv, err := h.inspect(ctx)
		if err != nil || !inv.Running || inv.Paused {
			return err
		}
		if err := s.update(func(st *state) { st.Paused = true }); err != nil {
			return err
		}
		return h.setPaused(ctx, true)
	})
}

// Resume implements protect.Quiescer. It resumes the VM only if Quiesce has paused it.
func (s *Source) Resume(ctx context.Context) error {
	if !s.state.Paused {
		return nil
	}
	err := withHypervisor(ctx, s.config, func(ctx context.Context, h hypervisor) error {
		inv, err := h.inspect(ctx)
		if err != nil || !inv.Running || !inv.Paused {
			return err
		}
		return h.setPaused(ctx, false)
	})
	if err != nil && !errors.Is(err, errGone) {
		return fmt.Errorf("resuming the VM after the cutover was rolled back: %w", err)
	}
	return s.update(func(st *state) { st.Paused = false })
}

// Remove implements protect.Source. A VM that was paused for a cutover stays paused.
func (s *Source) Remove(ctx context.Context) error {
	untidy := s.Tidy(ctx)
	if untidy != nil && !errors.Is(untidy, errFrozen) {
		return untidy
	}
	var inv inventory
	err := withHypervisor(ctx, s.config, func(ctx context.Context, h hypervisor) (err error) {
		if inv, err = h.inspect(ctx); err != nil || !inv.Running {
			return err
		}
		return removeBitmaps(ctx, h, s.config.prefix())
	})
	if err != nil && !errors.Is(err, errGone) {
		return err
	}
	if !inv.Running && s.state.Last != nil {
		inv.Disks = s.state.Last.Disks
	}
	for _, image := range s.state.Images {
		attached := slices.ContainsFunc(inv.Disks, func(d disk) bool { return d.Image == image })
		if attached && inv.Running {
			continue
		}
		// An image that the VM no longer has may be gone, or in use elsewhere.
		if err := removeStoredBitmaps(ctx, image, s.config.prefix()); err != nil && attached {
			return err
		}
	}
	return untidy
}
