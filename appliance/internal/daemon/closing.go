package daemon

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"
)

// Closers ends parts in the reverse order of their start. It belongs to one goroutine.
type Closers struct {
	closers []closer
}

type closer struct {
	name string
	end  func() error
}

// Add says how to end what has just been started.
func (c *Closers) Add(name string, end func() error) {
	c.closers = append(c.closers, closer{name, end})
}

// Close ends everything and returns all errors, each with the name of its part.
func (c *Closers) Close() error {
	var errs []error
	for i := len(c.closers) - 1; i >= 0; i-- {
		if err := c.closers[i].end(); err != nil {
			errs = append(errs, fmt.Errorf("closing %s: %w", c.closers[i].name, err))
		}
	}
	c.closers = nil
	return errors.Join(errs...)
}

// Run runs f in a goroutine, which close cancels and joins.
func (c *Closers) Run(name string, f func(context.Context)) {
	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	running.Go(func() { f(ctx) })
	c.Add(name, func() error {
		cancel()
		running.Wait()
		return nil
	})
}

// Every is run for what is done again and again.
func (c *Closers) Every(name string, interval time.Duration, f func(context.Context)) {
	c.Run(name, func(ctx context.Context) {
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
