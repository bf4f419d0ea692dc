package appliance

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"
)

// closing ends parts in the reverse order of their start. It belongs to one goroutine.
type closing struct {
	closers []closer
}

type closer struct {
	name string
	end  func() error
}

// add says how to end what has just been started.
func (c *closing) add(name string, end func() error) {
	c.closers = append(c.closers, closer{name, end})
}

// close ends everything and returns all errors, each with the name of its part.
func (c *closing) close() error {
	var errs []error
	for i := len(c.closers) - 1; i >= 0; i-- {
		if err := c.closers[i].end(); err != nil {
			errs = append(errs, fmt.Errorf("closing %s: %w", c.closers[i].name, err))
		}
	}
	c.closers = nil
	return errors.Join(errs...)
}

// run runs f in a goroutine, which close cancels and joins.
func (c *closing) run(name string, f func(context.Context)) {
	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	running.Go(func() { f(ctx) })
	c.add(name, func() error {
		cancel()
		running.Wait()
		return nil
	})
}

// every is run for what is done again and again.
func (c *closing) every(name string, interval time.Duration, f func(context.Context)) {
	c.run(name, func(ctx context.Context) {
		tick := time.NewTicker(interval)
		defer tick.Stop()
		for {
			select {
			case <-ctx.Done():
				return
			case <-tick.C:
				f(ctx)
			}
		}
	})
}
