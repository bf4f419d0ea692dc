package importer

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/weirstor/weir/target/nbd/client"
)

const (
	nbdTimeout = time.Minute            // time without a response after which a source is abandoned
	nbdPause   = 500 * time.Millisecond // delay between attempts to connect
	requestMax = 1 << 20                // maximum bytes per read request
)

// nbdSource reads an export of an NBD server. It reconnects when the connection breaks.
type nbdSource struct {
	ctx      context.Context
	cancel   context.CancelFunc
	place    client.Place
	info     client.Info
	patience time.Duration // normally nbdTimeout
	once     bool          // the server exits when the connection closes

	mu struct {
		sync.Mutex
		c      *client.Client
		number int       // incremented for each new connection
		broke  time.Time // when the connection was lost; zero while connected
	}
	joined  chan struct{}
	renewal sync.Mutex // serializes reconnection
}

func openNBD(ctx context.Context, uri string) (Source, error) {
	place, err := client.ParseURI(uri)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", ErrSource, err)
	}
	return openPlace(ctx, place, nbdTimeout)
}

// openPlace connects to an NBD export. patience is how long the server may fail to respond.
func openPlace(ctx context.Context, place client.Place, patience time.Duration) (Source, error) {
	c, err := dial(ctx, place, patience)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", ErrSource, err)
	}
	if c.Size <= 0 {
		return nil, errors.Join(fmt.Errorf("%w: export %q has %d bytes", ErrSource, place.Export, c.Size), c.Close())
	}

	s := &nbdSource{place: place, info: c.Info, patience: patience, joined: make(chan struct{})}
	s.ctx, s.cancel = context.WithCancel(ctx)
	s.mu.c = c

	go func() { // closing the client unblocks pending requests when ctx ends
		defer close(s.joined)
		<-s.ctx.Done()
		s.mu.Lock()
		defer s.mu.Unlock()
		_ = s.mu.c.Close()
	}()

	return s, nil
}

// dial connects to place, with patience as the timeout.
func dial(ctx context.Context, place client.Place, patience time.Duration) (*client.Client, error) {
	silent := fmt.Errorf("no answer for %s", patience)
	ctx, cancel := context.WithTimeoutCause(ctx, patience, silent)
	defer cancel()
	c, err := client.Open(ctx, place)
	if err != nil && errors.Is(context.Cause(ctx), silent) {
		return nil, fmt.Errorf("%w: %w", silent, err)
	}
	return c, err
}

func (s *nbdSource) Size() int64 { return s.info.Size }

func (s *nbdSource) ReadAt(p []byte, off int64) error {
	limit := requestMax
	if m := int(s.info.BlockMax); m >= 512 {
		limit = min(limit, m)
	}

	for len(p) > 0 {
		part := p[:min(len(p), limit)]
		if err := s.do(func(c *client.Client) error { return c.ReadAt(part, off) }); err != nil {
			return fmt.Errorf("read %q at %d: %w", s.place.Export, off, err)
		}
		p, off = p[len(part):], off+int64(len(part))
	}

	return nil
}

// Extents queries base:allocation. If the server does not support it, everything counts as data.
func (s *nbdSource) Extents(off, n int64) ([]Extent, error) {
	var told []client.Extent
	err := s.do(func(c *client.Client) (err error) {
		told, err = c.BlockStatus(off, n)
		return err
	})
	if errors.Is(err, client.ErrNoAllocation) {
		return []Extent{{Len: n}}, nil
	}
	if err != nil {
		return nil, fmt.Errorf("block status of %q at %d: %w", s.place.Export, off, err)
	}

	out := make([]Extent, len(told))
	for i, e := range told {
		out[i] = Extent{Len: e.Len, Zero: e.Flags&client.ExtentZero != 0}
	}

	return out, nil
}

// do calls f with the current connection, and reconnects and retries if the connection breaks. If f
// times out, do retries once on a new connection, because the fault may be in the network and not
// in the server.
func (s *nbdSource) do(f func(*client.Client) error) error {
	for unanswered := 0; ; {
		s.mu.Lock()
		c, number := s.mu.c, s.mu.number
		s.mu.Unlock()

		silence := time.AfterFunc(s.patience, func() { _ = c.Close() })
		err := f(c)
		if !silence.Stop() {
			unanswered++
		}
		if s.once && s.ctx.Err() == nil && unanswered == 0 || !errors.Is(err, client.ErrDisconnected) {
			return err
		}
		if unanswered > 1 {
			return fmt.Errorf("%w: no answer for %s on two connections", ErrUnresponsive, s.patience)
		}
		if err := s.reconnect(number, err); err != nil {
			return err
		}
	}
}

// reconnect replaces the connection with the given number, unless another goroutine already has.
// why is the error that broke it.
func (s *nbdSource) reconnect(number int, why error) error {
	s.renewal.Lock()
	defer s.renewal.Unlock()

	for s.ctx.Err() == nil {
		s.mu.Lock()
		done := s.mu.number != number
		if !done && s.mu.broke.IsZero() {
			s.mu.broke = time.Now()
		}

		since := time.Since(s.mu.broke)
		s.mu.Unlock()

		switch {
		case done:
			return nil
		case since >= s.patience:
			return fmt.Errorf("%w: no answer for %s: %w", ErrUnresponsive, s.patience, why)
		}

		select {
		case <-s.ctx.Done():
		case <-time.After(nbdPause):
		}

		c, err := dial(s.ctx, s.place, s.patience)
		if err != nil {
			why = err
			continue
		}

		if c.Size != s.info.Size {
			return errors.Join(fmt.Errorf("%w: export %q has %d bytes now, it had %d", ErrSource, s.place.Export, c.Size, s.info.Size), c.Close())
		}

		s.put(c)
	}

	return context.Cause(s.ctx)
}

func (s *nbdSource) put(c *client.Client) {
	s.mu.Lock()
	old := s.mu.c
	s.mu.c, s.mu.broke = c, time.Time{}
	s.mu.number++
	s.mu.Unlock()
	_ = old.Close()
	if s.ctx.Err() != nil {
		_ = c.Close() // the cleanup goroutine may already have finished
	}
}

// Close closes the connection, which fails all pending requests.
func (s *nbdSource) Close() error {
	s.cancel()
	<-s.joined
	return nil
}
