package virt

import (
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"syscall"
	"time"

	"github.com/digitalocean/go-libvirt"
	"github.com/digitalocean/go-libvirt/socket/dialers"
)

// callTimeout limits a call whose context has no deadline. The daemon itself waits up to 30 s for a
// busy domain.
const callTimeout = 2 * time.Minute

// errLost replaces the client's errors for a closed connection, which do not name it.
var errLost = errors.New("the connection to libvirt was lost, because libvirtd has ended or did not answer an earlier call in time")

// Conn is a connection to a libvirt daemon. Its methods may be called concurrently.
type Conn struct {
	socket net.Conn
	client *libvirt.Libvirt
}

// Connect connects to the daemon at a URI that [ParseURI] accepts. The context limits only the
// connection attempt.
func Connect(ctx context.Context, uri string) (*Conn, error) {
	addr, err := ParseURI(uri)
	if err != nil {
		return nil, err
	}

	socket, err := new(net.Dialer).DialContext(ctx, "unix", addr.socket())
	if err != nil {
		return nil, fmt.Errorf("cannot connect to libvirt: %w", err)
	}

	filter := newStreamFilter(socket)
	filter.connecting.Add(1)
	defer filter.connecting.Done()

	c := &Conn{socket: socket, client: libvirt.NewWithDialer(dialers.NewAlreadyConnected(filter))}
	if err := c.Do(ctx, func(l *libvirt.Libvirt) error { return l.ConnectToURI(libvirt.ConnectURI(addr.Name)) }); err != nil {
		c.Close()
		return nil, fmt.Errorf("cannot connect to libvirt at %s: %w", uri, err)
	}

	return c, nil
}

// Call runs calls as [Conn.Do] does, on a new connection that it closes afterwards.
func Call(ctx context.Context, uri string, calls func(*libvirt.Libvirt) error) error {
	conn, err := Connect(ctx, uri)
	if err != nil {
		return err
	}
	defer conn.Disconnect()
	return conn.Do(ctx, calls)
}

// Do runs calls, which uses the client. If ctx ends first, or two minutes pass and ctx has no
// deadline, Do closes the connection and returns the context's error. The daemon may still complete
// the interrupted call.
func (c *Conn) Do(ctx context.Context, calls func(*libvirt.Libvirt) error) error {
	if err := ctx.Err(); err != nil {
		return err
	}

	if _, ok := ctx.Deadline(); !ok {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, callTimeout)
		defer cancel()
	}

	stop := context.AfterFunc(ctx, c.Close)
	err := calls(c.client)
	inTime := stop()
	switch {
	case inTime && c.isLost(err):
		return errLost
	case inTime || err == nil:
		return err
	case errors.Is(ctx.Err(), context.DeadlineExceeded):
		return fmt.Errorf("libvirt does not answer (%w); if virsh hangs too, restart libvirtd, which leaves the VMs running", ctx.Err())
	}

	return fmt.Errorf("waiting for libvirt: %w", ctx.Err())
}

// isLost reports whether a call has failed because the connection was closed during the call or
// before it.
func (c *Conn) isLost(err error) bool {
	during := errors.Is(err, libvirt.ErrInterrupted)
	before := errors.Is(err, net.ErrClosed) || errors.Is(err, syscall.EINVAL) && !c.client.IsConnected()
	return during || before
}

// Disconnect is like Close, but first informs the daemon, which otherwise logs an error.
func (c *Conn) Disconnect() {
	ctx, cancel := context.WithTimeout(context.Background(), time.Second)
	defer cancel()
	_ = c.Do(ctx, (*libvirt.Libvirt).ConnectClose) // the daemon may be gone
	c.Close()
}

// Close closes the connection, which fails all calls in progress. It may be called more than once.
func (c *Conn) Close() {
	c.socket.Close()
}

// HasCode reports whether err is an error of the daemon with one of the codes.
func HasCode(err error, codes ...libvirt.ErrorNumber) bool {
	var e libvirt.Error
	return errors.As(err, &e) && slices.Contains(codes, libvirt.ErrorNumber(e.Code))
}
