package welcome

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"net/http"
	"os"
	"time"

	"github.com/weirstor/weir/appliance/certs"
	"github.com/weirstor/weir/intercept/durable"
)

const (
	headerTimeout = 10 * time.Second
	requestTime   = 5 * time.Minute // formatting a large disk is slow
	closeTime     = 10 * time.Second
)

// Serve serves the setup page at address until the appliance is configured, and returns the roles to start. If ctx ends
// first, it returns no roles. The port is free on return. Serve creates a certificate for the appliance's addresses in
// dir, and calls links with the lines to display: the page's URLs and the certificate's fingerprint.
func Serve(ctx context.Context, sys System, address, dir string, addresses func() []string, links func([]string) error) ([]string, error) {
	if err := os.MkdirAll(dir, 0o700); err != nil {
		return nil, err
	}
	mine := addresses()
	web, err := certs.OpenWeb(durable.Files{}, dir, mine, time.Now())
	if err != nil {
		return nil, err
	}
	l, err := new(net.ListenConfig).Listen(ctx, "tcp", address)
	if err != nil {
		return nil, err
	}
	s := New(sys)
	_, port, err := net.SplitHostPort(l.Addr().String())
	if err != nil {
		return nil, errors.Join(err, l.Close())
	}
	var lines []string
	for _, a := range mine {
		lines = append(lines, fmt.Sprintf("set up at https://%s/?token=%s", net.JoinHostPort(a, port), s.Token))
	}
	if err := links(append(lines, "certificate SHA-256 "+web.Fingerprint)); err != nil {
		return nil, errors.Join(err, l.Close())
	}
	h := &http.Server{Handler: s.Handler(), ReadHeaderTimeout: headerTimeout, ReadTimeout: requestTime, WriteTimeout: requestTime}
	failed := make(chan error, 1)
	go func() {
		failed <- h.Serve(tls.NewListener(l, &tls.Config{MinVersion: tls.VersionTLS12, Certificates: []tls.Certificate{web.Certificate}}))
	}()
	var roles []string
	select {
	case <-ctx.Done(): // the appliance was configured at the console
	case err := <-failed:
		return nil, err
	case roles = <-s.Done():
	}
	end, cancel := context.WithTimeout(context.WithoutCancel(ctx), closeTime)
	defer cancel()
	if h.Shutdown(end) != nil {
		_ = h.Close() // a browser is keeping a connection open, and the role needs the port
	}
	<-failed
	return roles, nil
}
