package nbd

import (
	"errors"
	"fmt"
	"io"
	"time"

	"golang.org/x/sys/unix"

	"github.com/weirstor/weir/target"
	"github.com/weirstor/weir/target/backoff"
)

// errHungUp ends a connection that the client closed without NBD_CMD_DISC while requests were
// waiting. Those requests are dropped, because the client may have resent them on another
// connection, followed by newer writes.
var errHungUp = errors.New("client has closed the connection without waiting for its answers")

// hungUp reports whether the client has closed the connection without NBD_CMD_DISC, even if some of
// its data is still unread. It returns false during shutdown, when the server cannot detect a
// hangup.
func (c *conn) hungUp() bool {
	if c.goodbye.Load() || c.closing.Load() {
		return false
	}
	if c.dead.Load() {
		return true
	}
	left := false
	c.tr.Socket(func(fd int) { left = target.SocketHungUp(fd) })
	return left && !c.goodbye.Load()
}

// endedByHangUp reports whether the client has closed or reset the connection without NBD_CMD_DISC.
// err is the result of serve.
func (c *conn) endedByHangUp(err error) bool {
	if c.goodbye.Load() || c.closing.Load() {
		return false
	}
	closed := err == nil || errors.Is(err, errHungUp) || errors.Is(err, io.ErrUnexpectedEOF)
	reset := errors.Is(err, unix.ECONNRESET) || errors.Is(err, unix.EPIPE)
	var silence time.Duration // only one system call reports a TCP timeout, and the others then fail as if the client had left
	c.tr.Socket(func(fd int) { silence = target.SocketSilence(fd) })
	return (closed || reset) && silence < target.SilenceMin
}

// current returns an error if the parsed requests must be dropped because the client disconnected
// while they were waiting to be read.
func (c *conn) current(l *lane) error {
	if c.stopped.Load() {
		c.stopped.Store(false)
		l.leave() // do not block other writers while waiting for this client
		defer l.takeTurn()
		return c.awaitPeerAck()
	}

	if l.late > 0 {
		l.late--
		if c.hungUp() {
			return errHungUp
		}
	}

	return nil
}

// awaitPeerAck blocks until the client's TCP stack has acknowledged all replies, the last of which
// was sent after the server had to stop reading. This proves that the requests that waited unread
// are not stale: the client might otherwise have abandoned the connection or become unreachable.
func (c *conn) awaitPeerAck() error {
	for began := now(); !c.closing.Load() && !c.goodbye.Load(); time.Sleep(time.Millisecond) {
		unheard := 0
		c.tr.Socket(func(fd int) {
			if n, err := unix.IoctlGetInt(fd, unix.SIOCOUTQ); err == nil {
				unheard = n
			}
		})

		if c.hungUp() {
			return errHungUp
		}
		if unheard == 0 {
			return nil
		}
		if waited := time.Duration(now() - began); waited > c.opt.StallTimeout {
			return fmt.Errorf("client has not acknowledged its answers for %v", waited.Round(time.Second))
		}
	}

	return nil
}

// unreadBytes returns the number of unread bytes in the socket's receive buffer.
func (c *conn) unreadBytes() (n int) {
	c.tr.Socket(func(fd int) {
		if k, err := unix.IoctlGetInt(fd, unix.SIOCINQ); err == nil {
			n = k
		}
	})
	return n
}

// watchHost fails the connection when no packet has come from the client's host for StallTimeout.
// It runs until stop is called. The kernel's own timeout is not enough, because it restarts when a
// late reply is sent.
func (c *conn) watchHost() (stop func()) {
	limit := max(c.opt.StallTimeout, target.SilenceMin)
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		for silent := time.Duration(0); silent < limit; c.tr.Socket(func(fd int) { silent = target.SocketSilence(fd) }) {
			if backoff.Sleep(c.ctx, limit-silent) != nil {
				return
			}
		}
		c.fail(fmt.Errorf("client's host has not answered for %v", limit))
	}()

	return func() { c.cancel(); <-ended }
}
