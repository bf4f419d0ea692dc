package client

import (
	"errors"
	"fmt"
	"net"
	"net/url"
	"strings"
)

// ErrURI means that a string is not an NBD URI that this client supports.
var ErrURI = errors.New("no usable NBD URI")

const defaultPort = "10809"

// Place is the location of an export, as given by an NBD URI.
type Place struct {
	Network string // "tcp" or "unix"
	Address string // HOST:PORT, or the path of the socket
	Export  string
	TLS     bool
	Certs   string // directory with optional ca-cert.pem, client-cert.pem, client-key.pem; "" uses the system's roots

	// Pipelined sends the whole handshake in one write, before the server's greeting. The server
	// must support structured replies and NBD_FLAG_NO_ZEROES. It cannot be combined with TLS.
	Pipelined bool
}

// ParseURI parses an NBD URI as specified in the NetworkBlockDevice project's uri.md. It supports
// the schemes nbd, nbds, nbd+unix and nbds+unix and the parameters socket and tls-certificates.
// Other parameters and user names yield ErrURI, so that none is silently ignored.
func ParseURI(uri string) (Place, error) {
	u, err := url.Parse(uri)
	if err != nil {
		return Place{}, fmt.Errorf("%w: %w", ErrURI, err)
	}
	if u.User != nil || u.Fragment != "" || u.Opaque != "" {
		return Place{}, fmt.Errorf("%w: %q has a user name or a fragment", ErrURI, u.Redacted())
	}

	p := Place{Network: "tcp", Export: strings.TrimPrefix(u.Path, "/"), Certs: u.Query().Get("tls-certificates")}
	socket := u.Query().Get("socket")

	for name := range u.Query() {
		if name != "socket" && name != "tls-certificates" {
			return Place{}, fmt.Errorf("%w: parameter %q of %q is not known", ErrURI, name, uri)
		}
	}

	switch u.Scheme {
	case "nbd", "nbds":
		port := u.Port()
		if port == "" {
			port = defaultPort
		}
		p.Address = net.JoinHostPort(u.Hostname(), port)
		if u.Hostname() == "" || socket != "" {
			return Place{}, fmt.Errorf("%w: %q is not of the form nbd://HOST[:PORT]/EXPORT", ErrURI, uri)
		}
	case "nbd+unix", "nbds+unix":
		p.Network, p.Address = "unix", socket
		if socket == "" {
			return Place{}, fmt.Errorf("%w: %q is not of the form nbd+unix:///EXPORT?socket=PATH", ErrURI, uri)
		}
	default:
		return Place{}, fmt.Errorf("%w: %q has none of the schemes nbd, nbds, nbd+unix and nbds+unix", ErrURI, uri)
	}

	p.TLS = strings.HasPrefix(u.Scheme, "nbds")
	if p.Certs != "" && !p.TLS {
		return Place{}, fmt.Errorf("%w: %q has certificates and no TLS: write nbds instead of nbd", ErrURI, uri)
	}
	return p, nil
}
