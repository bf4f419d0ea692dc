package alerts

import (
	"bytes"
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"

	"github.com/weirstor/weir/appliance/config"
	"github.com/weirstor/weir/target/textfile"
)

// Receiver is a destination for messages. Send may be retried after an error, and returns when ctx
// ends.
type Receiver interface {
	// Name identifies the destination without revealing secrets.
	Name() string
	Send(ctx context.Context, m Message) error
}

// errFinal marks a permanent failure, which is not retried.
var errFinal = errors.New("refused")

type webhook struct {
	conf  config.Webhook
	token string // applies if conf names no file
}

var _ Receiver = (*webhook)(nil)

// Name implements Receiver. It shows only scheme and host, because a webhook's path and query often
// contain secrets.
func (w *webhook) Name() string {
	u, err := url.Parse(w.conf.URL)
	if err != nil {
		return "webhook"
	}
	return "webhook " + u.Scheme + "://" + u.Host
}

// Send implements Receiver. It reads the token and CA files on every call, so that they can be
// replaced at run time.
func (w *webhook) Send(ctx context.Context, m Message) error {
	if m.Status == StatusResolved { // chat services show only the text
		m.Text = "Resolved: " + m.Text
	}

	b, err := json.Marshal(m)
	if err != nil {
		return err
	}

	req, err := http.NewRequestWithContext(ctx, http.MethodPost, w.conf.URL, bytes.NewReader(b))
	if err != nil {
		return fmt.Errorf("%s: %w", w.Name(), errFinal)
	}

	req.Header.Set("Content-Type", "application/json")
	req.Header.Set("User-Agent", "weir")

	token := w.token
	if w.conf.TokenFile != "" {
		if token, err = textfile.ReadToken(w.conf.TokenFile); err != nil {
			return fmt.Errorf("%s: token: %w", w.Name(), err)
		}
	}

	if token != "" {
		req.Header.Set("Authorization", "Bearer "+token)
	}

	conf, err := trust(w.conf.CAFile)
	if err != nil {
		return fmt.Errorf("%s: %w", w.Name(), err)
	}

	resp, err := httpClient(conf).Do(req)
	if err != nil {
		return fmt.Errorf("%s: %w", w.Name(), withoutURL(err))
	}
	defer resp.Body.Close()

	_, _ = io.Copy(io.Discard, io.LimitReader(resp.Body, 1<<16)) // the response body is ignored
	return w.statusError(resp.StatusCode)
}

// httpClient returns a client that does not follow redirects, because its requests contain secrets.
func httpClient(conf *tls.Config) *http.Client {
	return &http.Client{
		Transport: &http.Transport{
			TLSClientConfig:   conf,
			Proxy:             http.ProxyFromEnvironment,
			DisableKeepAlives: true,
		},
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	}
}

// statusError converts an HTTP status to nil, a retryable error or errFinal.
func (w *webhook) statusError(status int) error {
	switch {
	case status >= 200 && status < 300:
		return nil
	case status >= 500, status == http.StatusTooManyRequests, status == http.StatusRequestTimeout:
		return fmt.Errorf("%s: it answered %d", w.Name(), status)
	}
	return fmt.Errorf("%w: %s: it answered %d", errFinal, w.Name(), status)
}

// withoutURL removes the URL, which may contain a secret, from err.
func withoutURL(err error) error {
	var u *url.Error
	if errors.As(err, &u) {
		return u.Err
	}
	return err
}

// trust returns a TLS client configuration that trusts the system's CAs and those in file, if one
// is given.
func trust(file string) (*tls.Config, error) {
	conf := &tls.Config{MinVersion: tls.VersionTLS12}
	if file == "" {
		return conf, nil
	}

	b, err := textfile.Read(file)
	if err != nil {
		return nil, fmt.Errorf("authorities: %w", err)
	}
	if conf.RootCAs, err = x509.SystemCertPool(); err != nil {
		conf.RootCAs = x509.NewCertPool()
	}
	if !conf.RootCAs.AppendCertsFromPEM(b) {
		return nil, fmt.Errorf("authorities: %s holds no certificate", file)
	}
	return conf, nil
}
