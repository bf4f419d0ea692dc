package nbd

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"sync"

	"golang.org/x/sys/unix"

	"github.com/weirstor/weir/target"
)

// Refusal is an error whose text is sent to the client. For other errors the client gets only a
// generic message.
type Refusal struct {
	Text string // one human-readable line that gives the reason and the remedy
}

func (r *Refusal) Error() string { return r.Text }

// Refuse returns a Refusal.
func Refuse(format string, args ...any) error { return &Refusal{fmt.Sprintf(format, args...)} }

// Attempt describes a client that is about to enter the transmission phase of an export.
type Attempt struct {
	Peer   Peer
	Export ExportInfo
	Access Access // if ReadOnly, the export is advertised as read-only and writes are refused

	// Cut closes the connection without waiting for requests that the device is executing. It may
	// be called at any time, from any goroutine, any number of times.
	Cut func(why error)
}

// Attachment represents an accepted Attempt.
type Attachment interface {
	// Detach is called once, after the device has finished all of the client's requests, and before
	// the server closes a connection that the client has ended.
	Detach()
}

// EndObserver is an Attachment that needs to know whether its client may reconnect with cached
// data.
type EndObserver interface {
	// Ending is called before Detach, unless the transmission phase never began. loggedOut reports
	// whether the client has sent NBD_CMD_DISC, transferred whether it has read or written the
	// device, and wrote whether it has written, trimmed or zeroed.
	Ending(loggedOut, transferred, wrote bool)
}

// WriteObserver is an Attachment that needs to know that its client changes the device.
type WriteObserver interface {
	// Writing is called before writes, trims or zeroings of the client are answered, from any
	// goroutine. It must usually be cheap.
	Writing()
}

// HangUpObserver is an Attachment that needs to know which side has ended a connection.
type HangUpObserver interface {
	// HungUp is called before Detach if the client has closed or reset the connection without
	// NBD_CMD_DISC. It is not called if the server has ended the connection, or the client has
	// become unreachable.
	HungUp()
}

// connCloser lets another goroutine close a connection, whichever phase the connection is in.
type connCloser struct {
	mu  sync.Mutex
	why error       // the reason for closing; nil until cut is called
	end func(error) // closes the connection; called with mu held; nil if there is nothing to close
}

// cut closes the connection and keeps the first reason given.
func (l *connCloser) cut(why error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.why == nil {
		l.why = why
	}
	if l.end != nil {
		l.end(why)
	}
}

// hold installs end as the function that closes the connection, and calls it at once if cut was
// already called. Pass nil when the connection has ended. The previous function is not called after
// hold returns.
func (l *connCloser) hold(end func(error)) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.end = end
	if l.why != nil && end != nil {
		end(l.why)
	}
}

// peerOf describes the client of conn.
func peerOf(conn net.Conn) Peer {
	p := Peer{Addr: conn.RemoteAddr(), Local: conn.LocalAddr()}
	if c, ok := conn.(*tls.Conn); ok {
		state := c.ConnectionState()
		p.TLS = &state
		conn = c.NetConn().(*target.Tap).Conn
	}
	if c, ok := conn.(*net.UnixConn); ok {
		p.Process = processOf(c)
	}
	return p
}

// processOf returns the PID of the process that connected, or 0 if it is unknown; unix(7),
// SO_PEERCRED.
func processOf(c *net.UnixConn) int {
	raw, err := c.SyscallConn()
	if err != nil {
		return 0
	}
	pid := 0
	_ = raw.Control(func(fd uintptr) {
		if cred, err := unix.GetsockoptUcred(int(fd), unix.SOL_SOCKET, unix.SO_PEERCRED); err == nil {
			pid = int(cred.Pid)
		}
	})
	return pid
}

// String returns the client's address, or its PID for a Unix socket.
func (p Peer) String() string {
	if p.Process > 0 {
		return fmt.Sprintf("unix:%d", p.Process)
	}
	if p.Addr == nil {
		return ""
	}
	return p.Addr.String()
}

// attach asks Options.Attach to admit the client, and registers a writable connection with the
// device's Intakes. t.end undoes both.
func (h *handshake) attach(ctx context.Context, t *negotiated) error {
	if h.opt.Attach != nil {
		h.leash.hold(func(error) { _ = h.conn.Close() })
		a, err := h.opt.Attach(ctx, Attempt{
			Peer:   peerOf(h.conn),
			Export: t.export,
			Access: Access{ReadOnly: t.readOnly},
			Cut:    h.leash.cut,
		})
		if err != nil {
			return err
		}
		t.attachment = a
	}

	if q, ok := t.dev.(target.Queuer); ok && !t.readOnly {
		t.intake = q.Intakes().Join()
	}

	h.attached()
	return nil
}

// end releases the intake, the attachment and the device of t.
func (t *negotiated) end() {
	t.intake.Leave()
	if t.attachment != nil {
		t.attachment.Detach()
	}
	release(t.dev)
}

// refuseExport sends the error reply for an export that cannot be opened. It reveals the reason
// only for ErrUnknownExport and for a Refusal.
func (h *handshake) refuseExport(o option, name string, err error) error {
	var r *Refusal
	switch {
	case errors.Is(err, ErrUnknownExport):
		return h.refuse(o, repErrUnknown, err.Error())
	case errors.As(err, &r):
		h.log.Info("client refused", "export", name, "reason", r.Text)
		return h.refuse(o, repErrPolicy, r.Text)
	}
	h.log.Warn("export cannot be opened", "export", name, "err", err)
	return h.refuse(o, repErrPolicy, "the export cannot be opened now")
}
