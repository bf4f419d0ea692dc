package dial

import (
	"bufio"
	"cmp"
	"context"
	"crypto/tls"
	"encoding/base64"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"time"
)

const (
	connectTimeout = 10 * time.Second // for the TCP connection and the proxy's reply
	replyBytesMax  = 64 << 10         // of the proxy's reply
)

// proxyOf selects the proxy for a request. Tests replace it, because package http reads the
// environment only once.
var proxyOf = http.ProxyFromEnvironment

func proxyFor(addr string) (*url.URL, error) {
	return proxyOf(&http.Request{URL: &url.URL{Scheme: "https", Host: addr}})
}

// TCP connects to addr, which is HOST:PORT. ctx limits only the attempt, not the connection.
func TCP(ctx context.Context, addr string) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(ctx, connectTimeout)
	defer cancel()
	proxy, err := proxyFor(addr)
	switch {
	case err != nil:
		return nil, fmt.Errorf("HTTPS_PROXY: %w", err)
	case proxy == nil:
		return Direct(ctx, addr)
	}
	conn, err := tunnel(ctx, proxy, addr)
	return conn, Explain(addr, err)
}

// TLS is like TCP, and also completes the TLS handshake. conf must have a ServerName, or verify the
// peer itself.
func TLS(ctx context.Context, addr string, conf *tls.Config) (*tls.Conn, error) {
	raw, err := TCP(ctx, addr)
	if err != nil {
		return nil, err
	}

	conn, err := handshake(ctx, raw, conf)
	if err != nil && lostGreeting(raw) {
		return TLS(ctx, addr, conf) // with small segments, which are not retried
	}
	return conn, Explain(addr, err)
}

// Explain adds the proxy for addr, if there is one, to the error of a handshake on a connection
// from TCP. It omits the proxy's credentials.
func Explain(addr string, err error) error {
	proxy, _ := proxyFor(addr)
	if err == nil || proxy == nil {
		return err
	}
	host, _, _ := net.SplitHostPort(addr)
	return fmt.Errorf("connecting to %s through the proxy %s: %w (HTTPS_PROXY selects the proxy; to connect directly, add %s to NO_PROXY)",
		addr, proxy.Host, err, host)
}

// handshake starts TLS on raw, and closes raw if that fails.
func handshake(ctx context.Context, raw net.Conn, conf *tls.Config) (*tls.Conn, error) {
	conn := tls.Client(raw, conf)
	if err := conn.HandshakeContext(ctx); err != nil {
		_ = raw.Close()
		return nil, err
	}
	return conn, nil
}

// tunnel asks the proxy for a connection to addr.
func tunnel(ctx context.Context, proxy *url.URL, addr string) (net.Conn, error) {
	conn, err := connectToProxy(ctx, proxy)
	if err != nil {
		return nil, err
	}

	stop := context.AfterFunc(ctx, func() { _ = conn.Close() })
	err = requestTunnel(conn, proxy.User, addr)
	if !stop() {
		return nil, fmt.Errorf("it did not answer: %w", ctx.Err())
	}

	if err != nil {
		_ = conn.Close()
		return nil, err
	}

	return conn, nil
}

func connectToProxy(ctx context.Context, proxy *url.URL) (net.Conn, error) {
	if proxy.Scheme != "http" && proxy.Scheme != "https" {
		return nil, fmt.Errorf("its scheme is %s, and only http and https are supported", proxy.Scheme)
	}

	addr := net.JoinHostPort(proxy.Hostname(), cmp.Or(proxy.Port(), proxy.Scheme))
	raw, err := Direct(ctx, addr)
	if err != nil || proxy.Scheme == "http" {
		return raw, err
	}

	conn, err := handshake(ctx, raw, &tls.Config{ServerName: proxy.Hostname(), MinVersion: tls.VersionTLS12})
	if err != nil {
		return nil, fmt.Errorf("%w; if the proxy itself does not use TLS, its address must begin with http://", err)
	}
	return conn, nil
}

func requestTunnel(conn net.Conn, user *url.Userinfo, addr string) error {
	request := &http.Request{
		Method: http.MethodConnect,
		URL:    &url.URL{Opaque: addr},
		Host:   addr,
		Header: http.Header{"User-Agent": {"weir"}},
	}

	if user != nil {
		password, _ := user.Password()
		request.Header.Set("Proxy-Authorization", "Basic "+base64.StdEncoding.EncodeToString([]byte(user.Username()+":"+password)))
	}

	if err := request.Write(conn); err != nil {
		return err
	}

	// The buffer cannot swallow bytes of the tunnel, because a TLS server sends nothing before the
	// client does.
	reply, err := http.ReadResponse(bufio.NewReader(io.LimitReader(conn, replyBytesMax)), request)
	if err != nil {
		return fmt.Errorf("reading its reply: %w", err)
	}
	if reply.StatusCode/100 != 2 {
		return fmt.Errorf("it answered %d %s", reply.StatusCode, http.StatusText(reply.StatusCode))
	}
	return nil
}
