package nbd

import (
	"context"
	"crypto/tls"
	"fmt"
	"log/slog"
	"net"
	"time"
)

// TLSMode says whether a server refuses, allows or requires TLS; proto.md, "Server-side
// requirements".
type TLSMode uint8

const (
	TLSOff     TLSMode = iota // NOTLS: STARTTLS is refused
	TLSAllow                  // SELECTIVETLS: the client chooses
	TLSRequire                // FORCEDTLS: nothing but STARTTLS and ABORT before TLS
)

// ParseTLSMode reads "off", "allow" or "require".
func ParseTLSMode(s string) (TLSMode, error) {
	for m, name := range tlsModeNames {
		if s == name {
			return TLSMode(m), nil
		}
	}
	return TLSOff, fmt.Errorf("TLS mode is %q, want off, allow or require", s)
}

var tlsModeNames = [...]string{TLSOff: "off", TLSAllow: "allow", TLSRequire: "require"}

func (m TLSMode) String() string {
	if int(m) < len(tlsModeNames) {
		return tlsModeNames[m]
	}
	return fmt.Sprintf("TLSMode(%d)", uint8(m))
}

// Peer is a client that asks for an export.
type Peer struct {
	Addr    net.Addr
	Local   net.Addr             // the server's end of the connection
	TLS     *tls.ConnectionState // nil without TLS
	Process int                  // PID of the client on a Unix socket; otherwise 0
}

// Access describes a client's permissions on an export.
type Access struct {
	ReadOnly bool
}

// Options configure a Server. A zero field selects the default.
type Options struct {
	Logger *slog.Logger // default: discards

	TLS     *tls.Config // needed for TLSAllow and TLSRequire; set ClientAuth there to demand client certificates
	TLSMode TLSMode

	// Authorize, if set, is called before a client may list, inspect or attach an export. An error
	// refuses the client. The reason is sent to the client only if the error is a Refusal.
	Authorize func(Peer, ExportInfo) (Access, error)

	// Attach, if set, is called once per connection before the client enters the transmission
	// phase. It may block, within HandshakeTimeout. An error refuses the client, as with Authorize.
	Attach func(context.Context, Attempt) (Attachment, error)

	// BeforeReply, if set, is called after a reply is complete and before it is sent. It may block,
	// to hold replies back.
	BeforeReply func()

	HandshakeTimeout time.Duration // for the whole handshake, TLS included; default 30 s
	StallTimeout     time.Duration // limit for a half-sent request, unread replies or an unresponsive host; default 45 s
	IdleTimeout      time.Duration // without any request; default: no limit
	DrainTimeout     time.Duration // how long Close waits for clients to read their last replies; default 10 s

	MaxConnections int   // in the transmission phase; more are refused; default 1024
	MaxHandshakes  int   // unfinished ones; beyond it, the host with the most loses its oldest; default 128
	ConnBytes      int64 // in flight for one connection, at least 34 MiB; default 64 MiB
	Workers        int   // goroutines of one connection that serve slow commands; default 32

	// TotalBytes limits the bytes in flight across all connections. Each connection gets an equal
	// private share of it, between 1 MiB and 16 MiB. A shared pool of another TotalBytes serves
	// connections that temporarily need more. It is at least ConnBytes; the default is 512 MiB.
	TotalBytes int64
}

const minConnBytes = MaxPayload + 2<<20

// withDefaults returns o with defaults and minimums applied.
func (o Options) withDefaults() Options {
	if o.Logger == nil {
		o.Logger = slog.New(slog.DiscardHandler)
	}
	if o.BeforeReply == nil {
		o.BeforeReply = func() {}
	}
	if o.TLS == nil {
		o.TLSMode = TLSOff
	}

	setDefault(&o.HandshakeTimeout, 30*time.Second)
	setDefault(&o.StallTimeout, 45*time.Second)
	setDefault(&o.DrainTimeout, 10*time.Second)
	setDefault(&o.MaxConnections, 1024)
	setDefault(&o.MaxHandshakes, 128)
	setDefault(&o.ConnBytes, 64<<20)
	setDefault(&o.TotalBytes, 512<<20)
	setDefault(&o.Workers, 32)
	o.ConnBytes = max(o.ConnBytes, minConnBytes)
	o.TotalBytes = max(o.TotalBytes, o.ConnBytes)
	return o
}

func setDefault[T int | int64 | time.Duration](v *T, def T) {
	if *v <= 0 {
		*v = def
	}
}
