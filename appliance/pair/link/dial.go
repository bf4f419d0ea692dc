package link

import (
	"context"
	"crypto/rand"
	"crypto/tls"
	"fmt"
	"net"
	"time"
)

// version is the version of the protocol. Members refuse a partner with another one.
const version = 1

// handshakeTimeout bounds the TLS handshake and the preface of one connection.
const handshakeTimeout = 5 * time.Second

// connectTimeout bounds one attempt to connect. It is short, so that a link comes back soon after
// the network does.
const connectTimeout = 2 * time.Second

// preface is the first message on a connection. It opens a connection of a link, asks to join, or
// asks for the settings.
type preface struct {
	Version int `json:"version"`

	Link  string `json:"link,omitempty"` // random, and the same for all connections of a link
	Index int    `json:"index,omitempty"`

	Join     *Applicant `json:"join,omitempty"`
	Settings bool       `json:"settings,omitempty"`
	Proof    []byte     `json:"proof,omitempty"`
}

// reply answers a preface.
type reply struct {
	Refusal *Refusal `json:"refusal,omitempty"`

	Welcome  *Welcome `json:"welcome,omitempty"`
	Settings bool     `json:"settings,omitempty"` // the request for them was understood; they follow unless it is refused
	Proof    []byte   `json:"proof,omitempty"`
}

// Refusal is the reason why the peer has refused a connection.
type Refusal struct {
	Reason string `json:"reason"`
	Advice string `json:"advice,omitempty"`
}

func (r *Refusal) Error() string { return r.Reason }

// Action returns the advice, as the errors of admin/api do.
func (r *Refusal) Action() string { return r.Advice }

// Dial opens a link with the given number of data connections to the member with the ID partner.
func Dial(ctx context.Context, key Key, address string, partner ID, data int) (*Link, error) {
	l, name := &Link{}, rand.Text()
	for i := range 1 + data {
		c, _, err := open(ctx, key, address, func(c *tls.Conn, peer ID) (preface, error) {
			if peer != partner {
				return preface{}, fmt.Errorf("the gateway at %s is not this gateway's partner", address)
			}
			return preface{Link: name, Index: i}, nil
		})
		if err != nil {
			l.Close()
			return nil, err
		}
		l.conns = append(l.conns, c)
	}

	return l, nil
}

// open connects, sends the preface that introduce returns, and reads the reply.
func open(ctx context.Context, key Key, address string, introduce func(c *tls.Conn, peer ID) (preface, error)) (_ conn, r reply, err error) {
	config, err := key.tlsConfig()
	if err != nil {
		return conn{}, r, err
	}

	tcp, err := (&net.Dialer{Timeout: connectTimeout}).DialContext(ctx, "tcp", address)
	if err != nil {
		return conn{}, r, err
	}

	c := conn{tls.Client(tcp, config)}
	defer context.AfterFunc(ctx, func() { _ = c.Close() })()
	defer func() {
		if err != nil {
			_ = c.Close()
		}
	}()

	peer, err := handshake(c)
	if err != nil {
		return c, r, err
	}

	p, err := introduce(c.Conn, peer)
	if err != nil {
		return c, r, err
	}

	p.Version = version
	if err := writeMessage(c, p); err != nil {
		return c, r, err
	}
	if r, err = readMessage[reply](c, prefaceBytesMax); err != nil {
		return c, r, err
	}
	if r.Refusal != nil {
		return c, r, r.Refusal
	}
	return c, r, c.SetDeadline(time.Time{})
}

// handshake completes the TLS handshake, and leaves a deadline on the connection for the preface.
func handshake(c conn) (peer ID, err error) {
	if err := c.SetDeadline(time.Now().Add(handshakeTimeout)); err != nil {
		return peer, err
	}
	if err := c.Handshake(); err != nil {
		return peer, err
	}
	return peerID(c.Conn)
}
