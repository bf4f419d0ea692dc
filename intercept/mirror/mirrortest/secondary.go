package mirrortest

import (
	"context"
	"net"
	"testing"

	"github.com/weirstor/weir/intercept/mirror"
)

// Secondary is a running secondary.
type Secondary struct {
	cancel context.CancelFunc
	done   chan struct{}
	err    error
}

// Start runs serve on one end of new in-memory connections, and returns the other end. The
// secondary stops with the test.
func Start(tb testing.TB, serve func(context.Context, [mirror.Conns]net.Conn) error) (*Secondary, [mirror.Conns]net.Conn) {
	var near, far [mirror.Conns]net.Conn
	for i := range near {
		near[i], far[i] = net.Pipe()
	}
	ctx, cancel := context.WithCancel(tb.Context())
	s := &Secondary{cancel: cancel, done: make(chan struct{})}
	go func() {
		defer close(s.done)
		s.err = serve(ctx, far)
	}()
	return s, near
}

// Attach attaches a new secondary for the directory dir of store to fsys.
func Attach(tb testing.TB, fsys *mirror.FS, store mirror.Store, dir string, opt mirror.ServeOptions) (*mirror.Link, *Secondary) {
	tb.Helper()
	s, conns := Start(tb, func(ctx context.Context, conns [mirror.Conns]net.Conn) error {
		return mirror.ServeStore(ctx, store, dir, conns, opt)
	})
	link, err := fsys.Attach(conns)
	if err != nil {
		tb.Fatal(err)
	}
	return link, s
}

// Wait waits until the secondary has ended, and returns the reason.
func (s *Secondary) Wait() error {
	<-s.done
	return s.err
}

// Stop ends the secondary, which breaks the link, and waits for it.
func (s *Secondary) Stop() error {
	s.cancel()
	return s.Wait()
}
