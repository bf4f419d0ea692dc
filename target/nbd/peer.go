package nbd

import (
	"errors"
	"fmt"
	"time"

	"golang.org/x/sys/unix"

	"github.com/weirstor/weir/target"
	"github.com/weirstor/weir/target/backoff"
)

// errHungUp ends a connection whose client has closed it without NBD_CMD_DISC while requests waited. They are not served:
// the client may have sent them again over another connection, and newer ones behind.
var errHungUp = errors.New("client has closed the connection without waiting for its answers")

// hungUp reports whether the client has closed the connection, also while some of what it sent is not read, and has not
// said goodbye. A server that closes does not hear its clients leave.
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

// current returns an error if what was parsed must not be served, since it lay unread while its client left.
func (c *conn) current(l *lane) error {
	if c.stopped.Load() {
		c.stopped.Store(false)
		l.leave() // nobody may wait for this client
		defer l.arrive()
		return c.stillThere()
	}
	if l.late > 0 {
		l.late--
		if c.hungUp() {
			return errHungUp
		}
	}
	return nil
}

// stillThere returns when the client's system has acknowledged every answer, the last of them sent after the server had to
// stop reading. What lay unread meanwhile may be old: its client may have given the connection up, or be cut off from here.
func (c *conn) stillThere() error {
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

// arrived is how many bytes lie unread.
func (c *conn) arrived() (n int) {
	c.tr.Socket(func(fd int) {
		if k, err := unix.IoctlGetInt(fd, unix.SIOCINQ); err == nil {
			n = k
		}
	})
	return n
}

// watchHost breaks the connection when nothing at all has come from the client's host for StallTimeout, until stop is called. The kernel
// alone begins to count anew when a late answer is sent.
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
