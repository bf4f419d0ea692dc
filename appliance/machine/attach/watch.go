package attach

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"time"

	"github.com/weirstor/weir/target/backoff"
)

// Bounds of the backoff between attempts to reconnect.
const (
	pauseMin = 250 * time.Millisecond
	pauseMax = 5 * time.Second
)

// Watch replaces the broken connections of a device. Create it before attaching the device, so that no break is missed.
type Watch struct{ k *kernel }

// NewWatch returns a Watch that is subscribed to the kernel's notifications.
func NewWatch() (*Watch, error) {
	k, err := openKernel()
	if err != nil {
		return nil, err
	}
	if err := k.listen(); err != nil {
		k.close()
		return nil, err
	}
	return &Watch{k}, nil
}

// Run reconnects d whenever a connection breaks. It returns nil when ctx ends or the device is detached. It closes the
// watch.
func (w *Watch) Run(ctx context.Context, d Device, opt Options, log *slog.Logger) error {
	index, err := Index(d.Path)
	if err != nil {
		return err
	}
	stop := context.AfterFunc(ctx, w.k.close)
	defer func() {
		if stop() {
			w.k.close()
		}
	}()
	for {
		if err := w.k.nextDead(index); err != nil {
			if ctx.Err() != nil || errors.Is(err, os.ErrNotExist) {
				return nil
			}
			return fmt.Errorf("watch of %s: %w", d.Path, err)
		}
		log.Warn("a connection has broken", "device", d.Path)
		if err := replace(ctx, index, opt, log); err != nil {
			if ctx.Err() != nil || errors.Is(err, os.ErrNotExist) {
				return nil
			}
			return err
		}
		log.Info("connected again", "device", d.Path)
	}
}

// replace gives the device a new connection. It retries until it succeeds, ctx ends or the device is detached.
func replace(ctx context.Context, index int, opt Options, log *slog.Logger) error {
	k, err := openKernel()
	if err != nil {
		return err
	}
	defer k.close()
	retry := backoff.Policy{First: pauseMin, Max: pauseMax}
	for pause := retry.First; ; pause = retry.Next(pause) {
		f, _, err := opt.dialOne(ctx)
		if err == nil {
			err = errors.Join(k.reconfigure(index, f), f.Close())
			if err == nil {
				return nil
			}
			if isDetached(index) {
				return fmt.Errorf("%w: %s was detached", os.ErrNotExist, path(index))
			}
		}
		log.Warn("not connected yet", "device", path(index), "error", err, "again after", pause)
		if err := backoff.Sleep(ctx, pause); err != nil {
			return err
		}
	}
}

// isDetached reports whether a device is detached. Its pid file in sysfs exists only while it is attached.
func isDetached(index int) bool {
	_, err := os.Stat(fmt.Sprintf("/sys/block/nbd%d/pid", index))
	return errors.Is(err, os.ErrNotExist)
}
