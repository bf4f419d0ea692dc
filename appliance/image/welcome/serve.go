package welcome

import (
	"context"
	"crypto/tls"
	"errors"
	"io"
	"log"
	"net"
	"net/http"
	"sync"
	"time"

	"github.com/weirstor/weir/admin/plainhttp"
	"github.com/weirstor/weir/appliance/certs"
	"github.com/weirstor/weir/appliance/image/firstboot"
	"github.com/weirstor/weir/appliance/setup"
	"github.com/weirstor/weir/intercept/durable"
)

const (
	headerTimeout = 10 * time.Second
	readTimeout   = 5 * time.Minute
	closeTime     = 10 * time.Second
	// deliveryTime lets the kernel deliver the last response before the appliance's address
	// changes.
	deliveryTime = 500 * time.Millisecond
)

// Serve serves the set-up page until the appliance is set up, or until ctx ends. Its roles are then
// running or starting.
func Serve(ctx context.Context, m *firstboot.Machine, join setup.JoinFunc) error {
	dir := m.WebDir()
	web, err := certs.OpenWeb(durable.Files{}, dir, append(m.OwnAddresses(), "localhost"), time.Now())
	if err != nil {
		return err
	}

	p := &port{address: ":" + m.Ports.Admin, tls: &tls.Config{MinVersion: tls.VersionTLS12, Certificates: []tls.Certificate{web.Certificate}}}
	s := &server{machine: m, port: p, done: make(chan outcome, 1)}
	s.activation = &firstboot.Activation{Machine: m, Join: join, WebDir: dir, ReleasePort: p.release}

	p.http = &http.Server{
		Handler:           s.handler(),
		ReadHeaderTimeout: headerTimeout,
		ReadTimeout:       readTimeout,
		ErrorLog:          log.New(io.Discard, "", 0),
	} // browsers abort their first handshakes, because the certificate is self-signed

	p.http.SetKeepAlivesEnabled(false) // the next request may be meant for a role
	if err := p.listen(); err != nil {
		return err
	}

	end := s.inviteUntilDone(ctx, web.Fingerprint)
	p.shutDown(ctx)
	if end.err != nil || ctx.Err() != nil {
		return end.err
	}

	time.Sleep(deliveryTime)

	// The settings are saved, so the roles start even if the network is not reloaded.
	finishErr := s.activation.Finish(ctx)
	startErr := m.Start(ctx, end.rolesToStart)
	return errors.Join(finishErr, startErr)
}

// inviteUntilDone keeps a valid link on the screen until the set-up has ended.
func (s *server) inviteUntilDone(ctx context.Context, fingerprint string) outcome {
	for {
		if err := s.machine.Invite(firstboot.Invitation{Code: s.codes.renew(), Fingerprint: fingerprint}); err != nil {
			s.end(outcome{err: err})
		}

		select {
		case <-ctx.Done(): // as after a set-up on the screen
			return outcome{}
		case end := <-s.done:
			return end
		case <-time.After(codeRenewal):
		}
	}
}

// port is an HTTP server whose listener can be closed and opened again while its connections stay.
// It is safe for concurrent use.
type port struct {
	address string
	tls     *tls.Config
	http    *http.Server
	serving sync.WaitGroup
	mu      struct {
		sync.Mutex
		listener net.Listener // nil while the port is released
	}
}

func (p *port) listen() error {
	p.mu.Lock()
	defer p.mu.Unlock()

	if p.mu.listener != nil {
		return nil
	}

	l, err := net.Listen("tcp", p.address)
	if err != nil {
		return err
	}

	l = tls.NewListener(plainhttp.Redirect(l), p.tls)
	p.mu.listener = l
	p.serving.Go(func() { _ = p.http.Serve(l) }) // it retries temporary errors, and ends when l is closed
	return nil
}

func (p *port) release() {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.mu.listener != nil {
		_ = p.mu.listener.Close() // shutDown may have closed it
		p.mu.listener = nil
	}
	p.serving.Wait()
}

func (p *port) shutDown(ctx context.Context) {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), closeTime)
	defer cancel()
	if p.http.Shutdown(ctx) != nil {
		_ = p.http.Close() // a browser is keeping a connection open
	}
	p.release()
}
