package vm

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"golang.org/x/sys/unix"

	"github.com/weirstor/weir/target/backoff"
)

// lock waits until no other process works on the VM for this protection, such as the holder of a
// gateway that has died. The lock lasts until the file is closed.
func lock(ctx context.Context, dir string) (*os.File, error) {
	f, err := os.OpenFile(filepath.Join(dir, "lock"), os.O_RDWR|os.O_CREATE, 0o600)
	if err != nil {
		return nil, err
	}

	ctx, cancel := context.WithTimeout(ctx, stepTimeout)
	defer cancel()

	for {
		err := unix.Flock(int(f.Fd()), unix.LOCK_EX|unix.LOCK_NB)
		if err == nil {
			return f, nil
		}
		if errors.Is(err, unix.EWOULDBLOCK) {
			err = backoff.Sleep(ctx, 10*pollInterval)
		}
		if err != nil {
			f.Close()
			return nil, fmt.Errorf("waiting for the previous round's backup to end: %w", err)
		}
	}
}

// cleanUp undoes everything that a round does to the VM, except for the bitmaps that track changes.
// It can follow a round that was interrupted at any step. The caller holds the lock. The error is
// errFrozen if only the thaw has failed.
func cleanUp(ctx context.Context, c Config, dir string) error {
	err := withHypervisor(ctx, c, func(ctx context.Context, h hypervisor) error {
		if running, err := h.running(ctx); err != nil {
			return err
		} else if !running {
			return errors.Join(removeFrozenMarker(dir), removeScratchFiles(c))
		}

		err := h.endBackup(ctx)
		frozen := thaw(ctx, h, dir)
		if err != nil {
			return fmt.Errorf("ending the backup job: %w", err)
		}
		if err := errors.Join(removeTopBitmaps(ctx, h, c.changesBitmap()), removeScratchFiles(c)); err != nil {
			return err
		}
		return frozen
	})
	if errors.Is(err, errGone) {
		return errors.Join(removeFrozenMarker(dir), removeScratchFiles(c))
	}
	return err
}
