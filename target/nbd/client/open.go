package client

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/binary"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"path/filepath"
	"time"

	"github.com/weirstor/weir/target/textfile"
)

// Constants from proto.md, sections "Option types" and "Option reply types".
const (
	optStartTLS       = 5
	optStructured     = 8
	optSetMetaContext = 10
	repMetaContext    = 4

	allocationContext = "base:allocation"
)

// Open connects to p and enters the transmission phase of its export. It negotiates structured
// replies and the base:allocation context if the server supports them. ctx applies only to
// connecting and to the handshake.
func Open(ctx context.Context, p Place) (*Client, error) {
	return open(ctx, p, allocationContext)
}

// open connects to p and selects one metadata context for block status requests, if the server
// offers it.
func open(ctx context.Context, p Place, metaContext string) (*Client, error) {
	var d net.Dialer
	conn, err := d.DialContext(ctx, p.Network, p.Address)
	if err != nil {
		return nil, err
	}

	stop := context.AfterFunc(ctx, func() { _ = conn.SetDeadline(time.Unix(1, 0)) })
	c := &Client{conn: conn, joined: make(chan struct{})}
	c.mu.pending = map[uint64]*call{}

	err = c.enter(ctx, p, metaContext)
	if !stop() && err == nil {
		err = context.Cause(ctx)
	}
	if err != nil {
		return nil, errors.Join(fmt.Errorf("export %q at %s: %w", p.Export, p.Address, err), conn.Close())
	}

	go c.receive()
	return c, nil
}

func (c *Client) enter(ctx context.Context, p Place, metaContext string) error {
	if p.Pipelined {
		conn := c.conn
		if err := sendHandshake(conn, p, metaContext); err != nil {
			return err
		}
		c.conn = repliesOnly{conn}
		defer func() { c.conn = conn }()
	}

	if err := greet(c.conn); err != nil {
		return err
	}

	if p.TLS {
		if err := c.startTLS(ctx, p); err != nil {
			return err
		}
	}

	structured, err := offered(askStructured(c.conn))
	if err == nil && structured {
		c.allocation, c.hasAllocation, err = askContext(c.conn, p.Export, metaContext)
	}
	if err != nil {
		return err
	}

	c.Info, err = goExport(c.conn, p.Export)
	var refused *OptionError
	if errors.As(err, &refused) && refused.Type == repErrTLSRequired {
		err = fmt.Errorf("%w: %w", ErrTLSRequired, err)
	}
	return err
}

// offered interprets the result of an optional negotiation step. A refusal by the server yields
// false and no error, and any other error is returned.
func offered(err error) (bool, error) {
	var refused *OptionError
	if errors.As(err, &refused) {
		return false, nil
	}
	return err == nil, err
}

func askStructured(conn net.Conn) error {
	if err := sendOption(conn, optStructured, nil); err != nil {
		return err
	}
	typ, _, err := readReply(conn, optStructured)
	if err == nil && typ != repAck {
		err = fmt.Errorf("reply %#x to STRUCTURED_REPLY, want ACK", typ)
	}
	return err
}

// contextRequest returns the data of NBD_OPT_SET_META_CONTEXT for one context.
func contextRequest(export, name string) []byte {
	data := binary.BigEndian.AppendUint32(nil, uint32(len(export)))
	data = append(data, export...)
	data = binary.BigEndian.AppendUint32(data, 1)
	data = binary.BigEndian.AppendUint32(data, uint32(len(name)))
	return append(data, name...)
}

// askContext selects a metadata context and returns the ID that the server assigns to it. ok is
// false if the server does not offer the context.
func askContext(conn net.Conn, export, name string) (id uint32, ok bool, err error) {
	if err := sendOption(conn, optSetMetaContext, contextRequest(export, name)); err != nil {
		return 0, false, err
	}

	for {
		typ, reply, err := readReply(conn, optSetMetaContext)
		if known, err := offered(err); !known {
			return 0, false, err
		}

		switch {
		case typ == repAck:
			return id, ok, nil
		case typ == repMetaContext && len(reply) >= 4 && string(reply[4:]) == name:
			id, ok = binary.BigEndian.Uint32(reply), true
		default:
			return 0, false, fmt.Errorf("SET_META_CONTEXT: reply %#x of %d bytes", typ, len(reply))
		}
	}
}

// startTLS upgrades the connection to TLS (proto.md, section "TLS support"). The certificate is
// verified against the host name in the URI.
func (c *Client) startTLS(ctx context.Context, p Place) error {
	config, err := p.tlsConfig()
	if err != nil {
		return err
	}
	if err := sendOption(c.conn, optStartTLS, nil); err != nil {
		return err
	}

	typ, _, err := readReply(c.conn, optStartTLS)
	if err == nil && typ != repAck {
		err = fmt.Errorf("reply %#x to STARTTLS, want ACK", typ)
	}
	if err != nil {
		return fmt.Errorf("TLS: %w", err)
	}

	t := tls.Client(c.conn, config)
	if err := t.HandshakeContext(ctx); err != nil {
		return fmt.Errorf("TLS: %w", err)
	}

	c.conn = t
	return nil
}

func (p Place) tlsConfig() (*tls.Config, error) {
	config := &tls.Config{MinVersion: tls.VersionTLS12, ServerName: "localhost"}
	if host, _, err := net.SplitHostPort(p.Address); err == nil && p.Network == "tcp" {
		config.ServerName = host
	}
	if p.Certs == "" {
		return config, nil
	}

	switch ca, err := textfile.Read(filepath.Join(p.Certs, "ca-cert.pem")); {
	case err == nil:
		config.RootCAs = x509.NewCertPool()
		if !config.RootCAs.AppendCertsFromPEM(ca) {
			return nil, fmt.Errorf("%s: ca-cert.pem holds no certificate", p.Certs)
		}
	case !errors.Is(err, fs.ErrNotExist):
		return nil, err
	}

	cert, certErr := textfile.Read(filepath.Join(p.Certs, "client-cert.pem"))
	if errors.Is(certErr, fs.ErrNotExist) {
		return config, nil
	}

	key, err := textfile.Read(filepath.Join(p.Certs, "client-key.pem"))
	if err = errors.Join(certErr, err); err != nil {
		return nil, err
	}

	pair, err := tls.X509KeyPair(cert, key)
	config.Certificates = []tls.Certificate{pair}
	return config, err
}
