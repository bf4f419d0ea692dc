package clone

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/weirstor/weir/target"
	"github.com/weirstor/weir/target/backoff"
	"github.com/weirstor/weir/target/ratelimit"
)

const (
	maintainEvery = 30 * time.Second
	recomputeRate = 32 << 20 // bytes per second; the hosts' I/O has priority
)

// Fault returns why the clone is not served, has lost blocks or accepts no writes, or nil if it is
// healthy.
func (c *Clone) Fault() error {
	if c.err != nil {
		return c.err
	}

	for _, d := range c.devices {
		if d.over == nil {
			continue
		}
		if blocks, first := d.over.check.damage(); blocks > 0 {
			return fmt.Errorf("%w: reads of %d KiB of volume %s fail, the first at offset %d", ErrDamaged, blocks*BlockBytes>>10, d.spec.Name, first)
		}
		if err := d.over.latched(); err != nil {
			return fmt.Errorf("volume %s: %w", d.spec.Name, err)
		}
	}

	return nil
}

// Scrub checks all data that the clones hold, reading at most bytesPerSecond, or without limit if
// that is 0. Clone.Fault reports the damage that it finds.
func (s *Set) Scrub(ctx context.Context, bytesPerSecond int64) error {
	var errs []error
	for _, d := range s.writableDevices() {
		if err := d.scrub(ctx, 0, bytesPerSecond, s.opt.Now()); !errors.Is(err, target.ErrClosed) {
			errs = append(errs, err)
		}
	}
	return errors.Join(errs...)
}

func (s *Set) writableDevices() (list []*Device) {
	for _, c := range s.List() {
		if !c.spec.ReadOnly {
			list = append(list, c.devices...)
		}
	}
	return list
}

// maintain calls do for each writable device, at once and then every maintainEvery, until ctx ends.
func (s *Set) maintain(ctx context.Context, what string, do func(*Device) error) {
	for {
		for _, d := range s.writableDevices() {
			if err := do(d); err != nil && ctx.Err() == nil && !errors.Is(err, target.ErrClosed) {
				s.opt.Logger.Error(what+" of a clone failed", "volume", d.name, "err", err)
			}
		}
		if backoff.Sleep(ctx, maintainEvery) != nil {
			return
		}
	}
}

// checkpointLoop clears the dirty marks of idle regions, so that their checksums count after a
// crash.
func (s *Set) checkpointLoop(ctx context.Context) {
	if backoff.Sleep(ctx, maintainEvery) != nil {
		return
	}
	s.maintain(ctx, "checkpoint", func(d *Device) error {
		if d.over.latched() != nil { // Clone.Fault reports it
			return nil
		}
		return d.store(0, 0, func(o *overlay) error { return o.checkpoint(false) })
	})
}

// scrubLoop computes the checksums that are stale, and runs the scheduled scrubs.
func (s *Set) scrubLoop(ctx context.Context) {
	s.maintain(ctx, "scrub", func(d *Device) error {
		if d.over.check.staleFrom.Load() != allRecomputed {
			if err := d.paced(ctx, recomputeRate, (*overlay).recompute); err != nil {
				return err
			}
		}

		now, last := s.opt.Now(), d.over.check.sums.scrubbed()
		if s.opt.ScrubEvery <= 0 || now.Sub(last).Abs() < s.opt.ScrubEvery {
			return nil
		}

		var bytes int64
		for _, other := range s.writableDevices() {
			bytes += other.over.presentBytes()
		}

		return d.scrub(ctx, d.over.check.sums.position(), ratelimit.ScrubRate(bytes, s.opt.ScrubEvery), now)
	})
}

// scrub checks the present blocks from b on, and records now as the time of the scrub.
func (d *Device) scrub(ctx context.Context, b uint64, bytesPerSecond int64, now time.Time) error {
	return d.paced(ctx, bytesPerSecond, func(o *overlay) (read int64, more bool, err error) {
		if b >= blockCount(o.size) {
			return 0, false, o.recordScrub(now.UnixNano())
		}
		b, read, err = o.scrub(b)
		if damaged, _ := o.check.damage(); err == nil && damaged == 0 { // the list of damaged blocks is not stored
			o.check.sums.setPosition(b)
		}
		return read, true, err
	})
}

// recordScrub stores the time of the last scrub. The time 0 makes the next scheduled scrub due at
// once.
func (o *overlay) recordScrub(at int64) error {
	o.check.sums.setPosition(0)
	if err := o.check.sums.update(func(h *sumsHeader) { h.scrubbed = at }); err != nil {
		return o.fail(err)
	}
	return nil
}

// paced repeats step until it reports that no more steps remain, and limits the rate of the bytes
// that it reads.
func (d *Device) paced(ctx context.Context, bytesPerSecond int64, step func(*overlay) (read int64, more bool, err error)) error {
	limiter := ratelimit.New(bytesPerSecond)
	for more := true; more; {
		var read int64
		err := d.store(0, 0, func(o *overlay) (err error) {
			read, more, err = step(o)
			return err
		})
		if err != nil {
			return err
		}
		if err := limiter.Wait(ctx, read); err != nil {
			return err
		}
	}

	return nil
}
