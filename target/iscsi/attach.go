package iscsi

import (
	"errors"
	"io"
	"net"
	"net/netip"
	"syscall"
	"time"

	"github.com/weirstor/weir/target"
	"github.com/weirstor/weir/target/iscsi/scsi"
)

// ErrBusy is the error that Options.Attach wraps when a volume is in use. The initiator is asked to
// try again later.
var ErrBusy = errors.New("in use")

// Machine identifies the machine on which an initiator runs.
type Machine struct {
	Peer  net.Addr // remote address of the connection
	Alias string   // InitiatorAlias, usually the host name; often empty
}

// Attempt describes an initiator that has authenticated and is about to get a session.
type Attempt struct {
	Initiator string // iSCSI name
	User      string // CHAP name; empty if the target did not ask for one

	// Peer is the remote address of the connection. The server sets Peer and Machine.Peer to the
	// same value; both are released API.
	Peer net.Addr
	Machine

	Local net.Addr // the target's end of the connection

	Target TargetInfo

	// Replaced is the machine whose session this login ended because it had the same initiator
	// port. It is nil if there was none.
	Replaced *Machine

	// Cut closes the connection. It does not block, and may be called from any goroutine and more
	// than once.
	Cut func()
}

// Attachment is the access to a volume that Options.Attach granted to an Attempt.
type Attachment interface {
	// ReadOnly reports whether the volume is write-protected for this session.
	ReadOnly() bool
	// Detach is called once, after the device has finished all commands of the session.
	Detach()
}

// EndObserver is an Attachment that needs to know whether its initiator may log in again with
// cached data.
type EndObserver interface {
	// Ending is called before Detach. loggedOut is false for a logout that the target has
	// requested, after which initiators reconnect. transferred reports whether the session has read
	// or written the device, and wrote whether it has written.
	Ending(loggedOut, transferred, wrote bool)
}

// WriteClaimer is an Attachment that decides whether its initiator may write only when the
// initiator tries to.
type WriteClaimer interface {
	// ClaimWrite is called before each command that writes, from any goroutine. If it returns
	// false, the command ends with RESERVATION CONFLICT.
	ClaimWrite() bool
}

// HangUpObserver is an Attachment that needs to know which side has ended a connection.
type HangUpObserver interface {
	// HungUp is called before Detach if the initiator has closed or reset the connection without a
	// logout. It is not called if the target has ended the connection, or the initiator has become
	// unreachable.
	HungUp()
}

// Denial describes a login that an Access has refused.
type Denial struct {
	Initiator string // iSCSI name, as the initiator has sent it
	Peer      net.Addr
	Target    TargetInfo // zero for a discovery session
	Reason    error
}

// reportDenial calls Options.Denied if err refuses an initiator's name, address or credentials.
func (c *conn) reportDenial(err *loginError) {
	denied := err.status == loginAuthFailed || err.status == loginForbidden
	authenticated := !c.since.IsZero() // the refusal is then that of Options.Attach
	if denied && !authenticated && c.srv.opt.Denied != nil {
		c.srv.opt.Denied(Denial{Initiator: c.id.initiator, Peer: c.nc.RemoteAddr(), Target: c.info, Reason: err.err})
	}
}

// attachment requests access to the volume for c. The access is released when the connection ends.
func (s *Server) attachment(c *conn, replaced *Machine) error {
	if s.opt.Attach == nil {
		return nil
	}

	m := c.machine()
	a, err := s.opt.Attach(Attempt{
		Initiator: c.id.initiator,
		User:      c.user,
		Local:     c.nc.LocalAddr(),
		Peer:      m.Peer,
		Machine:   m,
		Target:    c.info,
		Replaced:  replaced,
		Cut:       c.kill,
	})
	if errors.Is(err, ErrBusy) {
		return refuse(loginUnavailable, "%w", err) // open-iscsi retries after this status, but not after loginForbidden
	}
	if err != nil {
		return refuse(loginForbidden, "%w", err)
	}

	s.mu.Lock()
	defer s.mu.Unlock()

	c.attached = a
	return nil
}

func (c *conn) machine() Machine { return Machine{Peer: c.nc.RemoteAddr(), Alias: c.alias} }

// detach releases the attachment of c. The device must have finished all of c's commands.
func (c *conn) detach() {
	if o, ok := c.attached.(HangUpObserver); ok && c.endedByHangUp() {
		o.HungUp()
	}
	if o, ok := c.attached.(EndObserver); ok {
		o.Ending(c.logoutResponse != nil && !c.srv.closing(), c.stats.transferred.Load(), c.stats.written.Load() > 0)
	}
	if c.attached != nil {
		c.attached.Detach()
	}
}

// endedByHangUp reports whether the initiator has closed or reset the connection without a logout.
func (c *conn) endedByHangUp() bool {
	c.mu.Lock()
	why := c.why
	c.mu.Unlock()
	if c.srv.closing() || (!errors.Is(why, io.EOF) && !errors.Is(why, syscall.ECONNRESET)) {
		return false
	}
	var silence time.Duration // if the sender has met a TCP timeout, the reader sees only the end of the stream
	c.tap.Socket(func(fd int) { silence = target.SocketSilence(fd) })
	return silence < target.SilenceMin
}

// count adds t and the bytes that it transferred to the session's statistics.
func (c *conn) count(t *task) {
	c.stats.commands.Add(1)
	if t.op.Class != scsi.Control && !c.stats.transferred.Load() {
		c.stats.transferred.Store(true)
	}
	if t.op.Flushes() {
		c.stats.flushes.Add(1)
	}

	switch {
	case t.op.Failed():
	case t.isWrite:
		c.stats.written.Add(uint64(len(t.out)))
	case len(t.op.In) > 0:
		c.stats.read.Add(uint64(len(t.op.In)))
	}
}

// addressOf returns the IP address of a, or the zero Addr if a is not a TCP address.
func addressOf(a net.Addr) netip.Addr {
	if t, ok := a.(*net.TCPAddr); ok {
		return t.AddrPort().Addr().Unmap()
	}
	return netip.Addr{}
}

// admits reports whether an initiator at an address may log in.
func (a Access) admits(initiator string, from net.Addr) bool {
	if !a.allows(initiator) {
		return false
	}
	if len(a.Hosts) == 0 {
		return true
	}

	addr := addressOf(from)
	for _, p := range a.Hosts {
		if p.Contains(addr.WithZone("")) {
			return true
		}
	}

	return false
}
