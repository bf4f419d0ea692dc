package plainhttp

import (
	"bufio"
	"bytes"
	"io"
	"net"
	"net/http"
	"net/url"
	"strings"
)

// headerBytesMax limits the request that is read without TLS.
const headerBytesMax = 16 << 10

// Redirect wraps a listener that is passed to tls.NewListener. A connection that begins with a GET
// request for a page gets a redirect, and ends. All other bytes reach the TLS server, so a program
// that calls the API without TLS still fails and notices its mistake. The request is read within
// the TLS handshake, whose deadline applies.
func Redirect(l net.Listener) net.Listener { return listener{l} }

type listener struct{ net.Listener }

func (l listener) Accept() (net.Conn, error) {
	c, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	return &conn{Conn: c}, nil
}

// conn relies on tls.Conn to serialize the calls of Read.
type conn struct {
	net.Conn
	examined bool
	unread   bytes.Buffer // bytes that examine has consumed
}

func (c *conn) Read(p []byte) (int, error) {
	if !c.examined {
		c.examined = true
		if err := c.examine(); err != nil {
			return 0, err
		}
	}
	if c.unread.Len() > 0 {
		return c.unread.Read(p)
	}
	return c.Conn.Read(p)
}

// examine reads the beginning of the connection. It returns io.EOF after a redirect.
func (c *conn) examine() error {
	in := bufio.NewReader(io.TeeReader(io.LimitReader(c.Conn, headerBytesMax), &c.unread))
	method, err := in.Peek(len("GET "))
	if err != nil || string(method) != "GET " {
		return err
	}

	r, err := http.ReadRequest(in)
	if err != nil || !isForPage(r) {
		return nil // the TLS server refuses it
	}

	to := url.URL{Scheme: "https", Host: r.Host, Path: r.URL.Path, RawPath: r.URL.RawPath, RawQuery: r.URL.RawQuery}

	// The redirect is temporary, because browsers would remember a permanent one after TLS is
	// turned off.
	reply := http.Response{
		StatusCode: http.StatusTemporaryRedirect,
		ProtoMajor: 1,
		ProtoMinor: 1,
		Close:      true,
		Header:     http.Header{"Location": {to.String()}},
	}

	if err := reply.Write(c.Conn); err != nil {
		return err
	}
	return io.EOF
}

func isForPage(r *http.Request) bool {
	return r.Host != "" && !strings.HasPrefix(r.URL.Path, "/api/")
}
