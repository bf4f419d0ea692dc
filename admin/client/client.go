package client

import (
	"bytes"
	"context"
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"encoding/hex"
	"encoding/json"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"maps"
	"net"
	"net/http"
	"net/url"
	"os"
	"strings"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/admin/calls"
	"github.com/weirstor/weir/admin/runfile"
	"github.com/weirstor/weir/target/release"
	"github.com/weirstor/weir/target/shell"
)

// DefaultAddress is the default address of a daemon's admin port.
const DefaultAddress = "127.0.0.1:8480"

// answerBytesMax limits the size of a response.
const answerBytesMax = 64 << 20

// Options say how to reach a daemon. All are optional.
type Options struct {
	Address     string // HOST:PORT or a URL
	Data        string // the daemon's data directory, which holds its address and token
	Token       string // bearer token
	Fingerprint string // SHA-256 of the daemon's certificate or public key, hexadecimal, colons allowed; instead of Certificate
	Certificate []byte // PEM; of the daemon itself or of an authority to trust, for https addresses
}

// Client calls one daemon. Safe for concurrent use.
type Client struct {
	base  string
	token *token
	http  *http.Client

	releaseKnown atomic.Bool // the daemon's release has been checked
}

// New finds the daemon: by Data when given, else at Address, else at DefaultAddress. Token and
// certificate of a daemon of the same user are found in its run files.
func New(opt Options) (*Client, error) {
	var readRunFiles func() (runfile.Daemon, error) // nil unless the token comes from them
	if opt.Token == "" && opt.Data != "" && opt.Address == "" {
		readRunFiles = func() (runfile.Daemon, error) { return runfile.InDir(opt.Data) }
	}

	if opt.Data != "" && opt.Address == "" {
		d, err := runfile.InDir(opt.Data)
		if err != nil {
			return nil, api.WithAdvice(fmt.Errorf("%w: %w", api.ErrUnavailable, err),
				api.Step("start the gateway or node that uses this directory; to start both in one process, run", "weir up --data "+shell.Word(opt.Data)))
		}
		opt.Address = d.Addresses.Admin
		opt.adopt(d)
	}

	if opt.Address == "" {
		opt.Address = DefaultAddress
	}

	host, err := hostOf(opt.Address)
	if err != nil {
		return nil, err
	}

	given := opt.Token != ""
	if d, err := runfile.At(host); err == nil {
		opt.adopt(d)
		if !given {
			readRunFiles = func() (runfile.Daemon, error) { return runfile.At(host) }
		}
	}

	if given && !strings.Contains(opt.Address, "://") && len(opt.Certificate) == 0 && opt.Fingerprint == "" && !loopback(host) {
		return nil, api.Advise(fmt.Errorf("%w: the token would be sent to %s unencrypted, because no way to verify its certificate was given", api.ErrInvalid, opt.Address),
			"give --fingerprint or --ca; or https://%s if this computer trusts its certificate authority; or http://%s if it has no TLS, as behind a proxy", host, host)
	}

	c := &Client{
		base:  strings.TrimSuffix(opt.Address, "/"),
		token: &token{value: opt.Token, host: host, readRunFiles: readRunFiles},
	}
	if !strings.Contains(c.base, "://") {
		c.base = "http://" + c.base
		if len(opt.Certificate) > 0 || opt.Fingerprint != "" {
			c.base = "https://" + host
		}
	}

	conf, err := trusted(opt)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", api.ErrInvalid, err)
	}

	c.http = &http.Client{Transport: &http.Transport{
		DialContext:         (&net.Dialer{Timeout: 5 * time.Second}).DialContext,
		TLSClientConfig:     conf,
		TLSHandshakeTimeout: 5 * time.Second,
		IdleConnTimeout:     30 * time.Second,
		MaxIdleConnsPerHost: 20, // for the concurrent writes of a round
	}}

	return c, nil
}

// adopt fills unset options from the daemon's run files.
func (o *Options) adopt(d runfile.Daemon) {
	if o.Token == "" {
		o.Token = d.Token
	}
	if len(o.Certificate) == 0 {
		o.Certificate = d.Certificate
	}
}

// hostOf returns the HOST:PORT of an address or URL.
func hostOf(address string) (string, error) {
	if !strings.Contains(address, "://") {
		address = "http://" + address
	}
	u, err := url.Parse(address)
	if err != nil || u.Host == "" {
		return "", fmt.Errorf("%w: admin address %q is neither HOST:PORT nor a URL", api.ErrInvalid, address)
	}
	return u.Host, nil
}

// loopback reports whether a HOST:PORT stays on this machine.
func loopback(address string) bool {
	host, _, err := net.SplitHostPort(address)
	if err != nil {
		host = address
	}
	return host == "localhost" || net.ParseIP(strings.Trim(host, "[]")).IsLoopback()
}

// trusted returns the TLS configuration for the given fingerprint, or else for the certificate.
func trusted(opt Options) (*tls.Config, error) {
	if opt.Fingerprint == "" {
		return trust(opt.Certificate)
	}

	want, err := hex.DecodeString(strings.TrimPrefix(strings.ReplaceAll(strings.ToLower(opt.Fingerprint), ":", ""), "sha256"))
	if err != nil || len(want) != sha256.Size {
		return nil, fmt.Errorf("fingerprint %q is not a SHA-256 of 64 hexadecimal digits", opt.Fingerprint)
	}

	return pin(func(c *x509.Certificate) error {
		key := sha256.Sum256(c.RawSubjectPublicKeyInfo)
		if got := sha256.Sum256(c.Raw); !bytes.Equal(got[:], want) && !bytes.Equal(key[:], want) {
			return fmt.Errorf("the daemon's certificate has the fingerprint %x, want %x", got, want)
		}
		return nil
	}), nil
}

// pin returns a TLS configuration that accepts any certificate that check accepts, regardless of
// the host name.
func pin(check func(*x509.Certificate) error) *tls.Config {
	return &tls.Config{
		MinVersion:         tls.VersionTLS13,
		InsecureSkipVerify: true, // replaced by check
		VerifyConnection: func(s tls.ConnectionState) error {
			if len(s.PeerCertificates) == 0 {
				return errors.New("the daemon has no certificate")
			}
			return check(s.PeerCertificates[0])
		},
	}
}

// trust returns a TLS configuration for a PEM certificate. A daemon's certificate is accepted under
// any host name, and an authority's certificate admits whatever it has signed. Without a
// certificate, the system's roots apply.
func trust(certificate []byte) (*tls.Config, error) {
	conf := &tls.Config{MinVersion: tls.VersionTLS13}
	if len(certificate) == 0 {
		return conf, nil
	}

	block, _ := pem.Decode(certificate)
	if block == nil || block.Type != "CERTIFICATE" {
		return nil, errors.New("the given file contains no certificate")
	}

	pinned, err := x509.ParseCertificate(block.Bytes)
	if err != nil {
		return nil, err
	}

	if pinned.IsCA {
		conf.RootCAs = x509.NewCertPool()
		conf.RootCAs.AddCert(pinned)
		return conf, nil
	}

	return pin(func(c *x509.Certificate) error {
		if !c.Equal(pinned) {
			return errors.New("the daemon's certificate is not the one that is trusted")
		}
		return nil
	}), nil
}

// Address returns the URL of the daemon.
func (c *Client) Address() string { return c.base }

// Close drops idle connections.
func (c *Client) Close() { c.http.CloseIdleConnections() }

func decodeAnswer(resp *http.Response, out any) error {
	body := io.LimitReader(resp.Body, answerBytesMax)
	if resp.StatusCode >= http.StatusMultipleChoices {
		return problem(resp.StatusCode, body)
	}
	if out == nil || resp.StatusCode == http.StatusNoContent {
		return nil
	}
	if err := json.NewDecoder(body).Decode(out); err != nil {
		return fmt.Errorf("%w: response of the daemon: %w", api.ErrInternal, err)
	}
	return nil
}

// send makes the request of a call; the caller closes the body.
func (c *Client) send(ctx context.Context, call *calls.Spec, r calls.Request) (*http.Response, error) {
	if call.Changes() {
		if err := c.greet(ctx); err != nil {
			return nil, err
		}
		recordChange(ctx)
	}
	return c.request(ctx, call.Method, call.URL(r), r)
}

// request makes an HTTP request, and checks the daemon's release; the caller closes the body.
func (c *Client) request(ctx context.Context, method, path string, r calls.Request) (*http.Response, error) {
	resp, err := c.authorized(ctx, method, path, r)
	if err != nil {
		return nil, err
	}
	if err := c.checkRelease(resp); err != nil {
		_ = resp.Body.Close()
		return nil, err
	}
	return resp, nil
}

// authorized makes an HTTP request with the client's token. If the daemon has restarted with a new
// local token, the request is repeated, which is safe because the daemon has refused it unread.
func (c *Client) authorized(ctx context.Context, method, path string, r calls.Request) (*http.Response, error) {
	sent := c.token.get()
	resp, err := c.requestWith(ctx, sent, method, path, r)
	if err != nil || resp.StatusCode != http.StatusUnauthorized {
		return resp, err
	}

	current := c.token.reload()
	if current == sent || r.Stream != nil { // a stream cannot be sent twice
		return resp, nil
	}

	_ = resp.Body.Close()
	return c.requestWith(ctx, current, method, path, r)
}

func (c *Client) requestWith(ctx context.Context, bearer, method, path string,
	r calls.Request) (*http.Response, error) {
	var body io.Reader = bytes.NewReader(r.Body)
	if r.Stream != nil {
		body = io.NopCloser(r.Stream) // the caller owns it
	}

	req, err := http.NewRequestWithContext(ctx, method, c.base+path, body)
	if err != nil {
		return nil, err
	}

	req.Header.Set("Accept", "application/json")
	req.Header.Set(release.Header, release.Greeting)
	maps.Copy(req.Header, r.Header)
	if r.Body != nil && req.Header.Get("Content-Type") == "" {
		req.Header.Set("Content-Type", "application/json")
	}
	if bearer != "" {
		req.Header.Set("Authorization", "Bearer "+bearer)
	}

	resp, err := c.http.Do(req)
	if err != nil {
		return nil, c.unreachable(ctx, err)
	}
	return resp, nil
}

// unreachable adds advice to a connection error.
func (c *Client) unreachable(ctx context.Context, err error) error {
	if ctx.Err() != nil {
		return fmt.Errorf("%w: %w", api.ErrTimeout, context.Cause(ctx))
	}
	err = fmt.Errorf("%w: no answer from %s: %w", api.ErrUnavailable, c.base, rootCause(err))
	if errors.Is(err, syscall.ECONNREFUSED) || errors.Is(err, os.ErrDeadlineExceeded) {
		return api.WithAdvice(err, api.Step("is the daemon running? name it with --admin or --data; or, to start it, run", "weir up"))
	}
	if errors.As(err, new(*tls.CertificateVerificationError)) {
		return api.Advise(err, "the daemon's certificate is not trusted here; give the --fingerprint that it prints at its start, or --ca, and a --token-file")
	}
	return err
}

// rootCause removes the URL that net/http adds to an error, because the message already names the
// address.
func rootCause(err error) error {
	var u *url.Error
	if errors.As(err, &u) {
		return u.Err
	}
	return err
}

// problem reads problem details; anything else is reported by its status.
func problem(status int, body io.Reader) error {
	var p api.Problem
	text, _ := io.ReadAll(body)                                                                             // a part of the body is not JSON either
	if status == http.StatusBadRequest && bytes.Contains(text, []byte("HTTP request to an HTTPS server")) { // the words of net/http
		return api.Advise(fmt.Errorf("%w: the daemon's admin port uses TLS, and was called without it", api.ErrUnavailable),
			"write https:// before the address, and give the --fingerprint that the daemon prints at its start, and a --token-file")
	}
	if err := json.Unmarshal(text, &p); err != nil || p.Title == "" {
		return fmt.Errorf("%w: the daemon answered %d %s", api.ErrInternal, status, http.StatusText(status))
	}
	return &p
}
