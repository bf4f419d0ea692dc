package address

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/weirstor/weir/target/backoff"
)

const (
	renewInterval = 250 * time.Millisecond
	announceFor   = 5 * time.Second // outlasts the former holder's address, which may answer a host's query meanwhile
	hookTimeout   = 30 * time.Second
	hookRetry     = time.Second
)

// Hold adds the address, and renews it for as long as mayHold returns true. If the address has
// expired and mayHold returns true again, Hold adds and announces it again. release removes the
// address, and may be called more than once.
func (s *Service) Hold(mayHold func() bool) (release func(), err error) {
	if err := s.renew(); err != nil {
		return nil, fmt.Errorf("adding the service address %s to %s: %w", s.addr, s.iface, err)
	}

	failed := s.announce()
	ctx, cancel := context.WithCancel(context.Background())
	acquired := make(chan struct{}, 1)
	acquired <- struct{}{}
	var wg sync.WaitGroup
	wg.Go(func() { s.keep(ctx, mayHold, acquired, failed) })

	if s.opt.Hook != nil {
		wg.Go(func() { s.runHook(ctx, acquired) })
	}

	return sync.OnceFunc(func() {
		cancel()
		wg.Wait()
		if err := s.remove(); err != nil {
			s.opt.Log.Warn("the service address could not be removed; it expires by itself", "address", s.addr, "err", err)
		}
		if s.opt.Hook != nil {
			_ = s.callHook(context.Background(), false) // the successor's hook moves the address in any case
		}
	}), nil
}

// keep renews and announces the address until ctx ends. It signals acquired whenever the address
// returns after it has expired.
func (s *Service) keep(ctx context.Context, mayHold func() bool, acquired chan<- struct{}, err error) {
	since, renewed, failing := time.Now(), time.Now(), false
	for {
		if err != nil && !failing {
			s.opt.Log.Error("the service address could not be renewed or announced; hosts may not reach it", "address", s.addr, "err", err)
		}
		if failing = err != nil; backoff.Sleep(ctx, renewInterval) != nil {
			return
		}
		if !mayHold() {
			continue
		}
		if err = s.renew(); err != nil {
			continue
		}

		if time.Since(renewed) >= lifetime {
			since = time.Now()
			select {
			case acquired <- struct{}{}:
			default:
			}
		}

		if renewed = time.Now(); time.Since(since) < announceFor {
			err = s.announce()
		}
	}
}

// runHook has its own goroutine, so that a slow hook does not let the address expire.
func (s *Service) runHook(ctx context.Context, acquired <-chan struct{}) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-acquired:
		}
		for s.callHook(ctx, true) != nil {
			if backoff.Sleep(ctx, hookRetry) != nil {
				return
			}
		}
	}
}

func (s *Service) callHook(ctx context.Context, held bool) error {
	limited, cancel := context.WithTimeout(ctx, hookTimeout)
	defer cancel()
	err := s.opt.Hook(limited, held)
	if err != nil && ctx.Err() == nil {
		s.opt.Log.Error("the hook for the service address has failed", "address", s.addr, "held", held, "err", err)
	}
	return err
}
