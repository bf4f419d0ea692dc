package firstboot

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"

	"github.com/weirstor/weir/raftstore/disk"
)

// trialSettingsPath holds later boot settings from the boot until ConfirmBootSettings.
const trialSettingsPath = "run/weir/boot-settings.yaml"

// applyBootSettings checks and applies boot settings. The first ones are saved at once, because
// their roles may have to wait for other appliances.
func (m *Machine) applyBootSettings(ctx context.Context, boot *Settings, onTrial bool) error {
	if err := m.checkRoles(boot); err != nil {
		return fmt.Errorf("boot settings of instance %q: %w", boot.Instance, err)
	}

	// Only a new node gets the list, because an existing one may have disks elsewhere.
	if !onTrial && len(boot.backups) == 0 {
		if err := m.offerDisks(boot); err != nil {
			return err
		}
	}

	if err := m.apply(ctx, boot); err != nil {
		return err
	}
	if err := m.restore(boot.backups); err != nil {
		return err
	}
	if !onTrial {
		return m.saveSettings(boot)
	}

	text, err := boot.Encode()
	if err != nil {
		return err
	}
	return m.writeRunFile(trialSettingsPath, text)
}

// offerDisks gives a node without the setting disk_places the places that the set-up page gives it,
// so that it offers the attached disks too.
func (m *Machine) offerDisks(s *Settings) error {
	if !slices.Contains(s.roles(), roleProvider) {
		return nil
	}
	if cfg, err := m.configOf(s, roleProvider); err != nil || cfg.DiskPlaces != nil {
		return err
	}

	s.setKey(roleProvider, "disk_places", sequence(disk.WholeDisks, m.standbyDir()))
	return m.createStandbyDir()
}

// ConfirmBootSettings waits for the roles of later boot settings, if Setup has applied any. If the
// roles start, it saves these settings. Otherwise, it starts the roles with the previous settings,
// and LastError has the cause.
func (m *Machine) ConfirmBootSettings(ctx context.Context) error {
	path := filepath.Join(m.Root, trialSettingsPath)
	text, err := os.ReadFile(path)
	if errors.Is(err, os.ErrNotExist) {
		return nil
	}

	boot, parseErr := Parse(text)
	kept, keptErr := m.currentSettings()
	if err := errors.Join(err, parseErr, keptErr); err != nil {
		return err
	}

	unlock, err := m.lock()
	if err != nil {
		return err
	}
	defer unlock()

	failed := m.awaitRoles(ctx, "start", boot.startOrder()...)
	if failed == nil {
		failed = m.saveSettings(&boot)
	}

	if failed != nil && ctx.Err() == nil {
		// Each part of the rollback runs even if another fails.
		stopErr := m.stopRoles(ctx, Roles...)
		applyErr := m.apply(ctx, kept)
		networkErr := m.reloadNetwork(ctx, &boot, kept)
		startErr := m.Start(ctx, kept.roles())
		err = errors.Join(stopErr, applyErr, networkErr, startErr)
		m.setLastError(withPrevious(fmt.Errorf("boot settings of instance %q: %w", boot.Instance, failed), err))
	}

	return errors.Join(err, os.Remove(path))
}
