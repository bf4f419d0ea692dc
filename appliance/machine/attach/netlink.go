package attach

import (
	"errors"
	"fmt"
	"os"
	"time"

	"github.com/mdlayher/genetlink"
	"github.com/mdlayher/netlink"
	"golang.org/x/sys/unix"
)

// Names and numbers of linux/nbd-netlink.h.
const (
	familyName = "nbd"
	groupName  = "nbd_mc_group"

	cmdConnect     = 1
	cmdDisconnect  = 2
	cmdReconfigure = 3
	cmdLinkDead    = 4

	attrIndex       = 1
	attrSize        = 2
	attrBlockSize   = 3
	attrTimeout     = 4 // seconds
	attrServerFlags = 5
	attrClientFlags = 6
	attrSockets     = 7
	attrDeadConn    = 8 // seconds
	attrBackend     = 10

	flagDisconnectOnClose = 1 << 1 // of linux/nbd.h

	sockItem = 1
	sockFD   = 1
)

// ErrNoKernel means that the kernel has no NBD client with a netlink interface.
var ErrNoKernel = errors.New("this kernel has no NBD client")

// kernel is a netlink connection to the kernel's NBD client. It is not safe for concurrent use.
type kernel struct {
	conn   *genetlink.Conn
	family genetlink.Family
}

func openKernel() (*kernel, error) {
	c, err := genetlink.Dial(nil)
	if err != nil {
		return nil, fmt.Errorf("netlink: %w", err)
	}

	f, err := c.GetFamily(familyName)
	if errors.Is(err, os.ErrNotExist) {
		err = fmt.Errorf("%w: %w", ErrNoKernel, err)
	}
	if err != nil {
		return nil, errors.Join(fmt.Errorf("netlink family %s: %w", familyName, err), c.Close())
	}
	return &kernel{c, f}, nil
}

func (k *kernel) close() { _ = k.conn.Close() }

// device holds the parameters with which the kernel creates a block device.
type device struct {
	index       int // -1: any that is free
	size        int64
	blockSize   int
	serverFlags uint16
	timeout     time.Duration // of a request on one connection
	deadConn    time.Duration // how long requests wait for a new connection when none is left
	backend     string        // ignored before Linux 5.14
}

// connect creates a block device on sockets and returns its index. The kernel keeps its own
// references to the sockets, so the caller still closes them.
func (k *kernel) connect(d device, sockets []*os.File) (int, error) {
	e := netlink.NewAttributeEncoder()
	if d.index >= 0 {
		e.Uint32(attrIndex, uint32(d.index))
	}

	e.Uint64(attrSize, uint64(d.size))
	e.Uint64(attrBlockSize, uint64(d.blockSize))
	e.Uint64(attrServerFlags, uint64(d.serverFlags))
	e.Uint64(attrTimeout, uint64(d.timeout/time.Second))
	e.Uint64(attrDeadConn, uint64(d.deadConn/time.Second))
	e.String(attrBackend, d.backend)
	e.Nested(attrSockets, nest(sockets))

	reply, err := k.call(cmdConnect, e, netlink.Request) // the reply serves as the acknowledgement
	if err != nil {
		return 0, err
	}

	for _, m := range reply {
		if index, ok := indexOf(m); ok {
			return index, nil
		}
	}

	return 0, errors.New("the kernel does not report which device it has created")
}

// reconnect replaces a broken connection of d with socket. If none is broken, it does nothing.
func (k *kernel) reconnect(d *attached, socket *os.File) error {
	return k.reconfigure(d, func(e *netlink.AttributeEncoder) { e.Nested(attrSockets, nest([]*os.File{socket})) })
}

// resize sets the size of d in bytes. Linux ignores it before 5.3.
func (k *kernel) resize(d *attached, size int64) error {
	return k.reconfigure(d, func(e *netlink.AttributeEncoder) { e.Uint64(attrSize, uint64(size)) })
}

// setReconnect sets how long the requests of d wait for a connection. Requests that already wait
// keep their limit.
func (k *kernel) setReconnect(d *attached, wait time.Duration) error {
	return k.reconfigure(d, func(e *netlink.AttributeEncoder) { e.Uint64(attrDeadConn, uint64(wait/time.Second)) })
}

// disconnectOnClose has the kernel detach d when its last user closes it.
func (k *kernel) disconnectOnClose(d *attached) error {
	return k.reconfigure(d, func(e *netlink.AttributeEncoder) { e.Uint64(attrClientFlags, flagDisconnectOnClose) })
}

// resume sets the timeouts of d, and cancels disconnectOnClose.
func (k *kernel) resume(d *attached, timeout, deadConn time.Duration) error {
	return k.reconfigure(d, func(e *netlink.AttributeEncoder) {
		e.Uint64(attrTimeout, uint64(timeout/time.Second))
		e.Uint64(attrDeadConn, uint64(deadConn/time.Second))
		e.Uint64(attrClientFlags, 0)
	})
}

// reconfigure sends the attributes that change adds. The kernel refuses them if the device now has
// another backend identifier.
func (k *kernel) reconfigure(d *attached, change func(*netlink.AttributeEncoder)) error {
	e := netlink.NewAttributeEncoder()
	e.Uint32(attrIndex, uint32(d.index))
	e.String(attrBackend, d.backend)
	change(e)
	_, err := k.call(cmdReconfigure, e, netlink.Request|netlink.Acknowledge)
	return err
}

// disconnect detaches the given device.
func (k *kernel) disconnect(index int) error {
	e := netlink.NewAttributeEncoder()
	e.Uint32(attrIndex, uint32(index))
	_, err := k.call(cmdDisconnect, e, netlink.Request|netlink.Acknowledge)
	return err
}

func (k *kernel) call(cmd uint8, e *netlink.AttributeEncoder, flags netlink.HeaderFlags) ([]genetlink.Message, error) {
	b, err := e.Encode()
	if err != nil {
		return nil, err
	}
	m := genetlink.Message{Header: genetlink.Header{Command: cmd, Version: k.family.Version}, Data: b}
	reply, err := k.conn.Execute(m, k.family.ID, flags)
	if errors.Is(err, unix.EPERM) {
		return nil, fmt.Errorf("%w: only root can create block devices", os.ErrPermission)
	}
	return reply, err
}

// nest encodes a list of sockets.
func nest(sockets []*os.File) func(*netlink.AttributeEncoder) error {
	return func(list *netlink.AttributeEncoder) error {
		for _, s := range sockets {
			list.Nested(sockItem, func(item *netlink.AttributeEncoder) error {
				item.Uint32(sockFD, uint32(s.Fd()))
				return nil
			})
		}
		return nil
	}
}

// indexOf reads the device number from a message.
func indexOf(m genetlink.Message) (int, bool) {
	d, err := netlink.NewAttributeDecoder(m.Data)
	if err != nil {
		return 0, false
	}
	index, found := 0, false
	for d.Next() {
		if d.Type() == attrIndex {
			index, found = int(d.Uint32()), true
		}
	}
	return index, found && d.Err() == nil
}

// listen subscribes to the kernel's notifications of broken connections.
func (k *kernel) listen() error {
	for _, g := range k.family.Groups {
		if g.Name == groupName {
			return k.conn.JoinGroup(g.ID)
		}
	}
	return fmt.Errorf("%w: it does not report broken connections", ErrNoKernel)
}

// awaitBroken waits until connections of the given device break, and returns their number, or 0
// after the timeout.
func (k *kernel) awaitBroken(index int, timeout time.Duration) (broken int, err error) {
	if err := k.conn.SetReadDeadline(time.Now().Add(timeout)); err != nil {
		return 0, err
	}

	for broken == 0 {
		messages, _, err := k.conn.Receive()
		if errors.Is(err, os.ErrDeadlineExceeded) {
			return 0, nil
		}
		if err != nil {
			return 0, err
		}

		for _, m := range messages {
			if got, ok := indexOf(m); m.Header.Command == cmdLinkDead && ok && got == index {
				broken++
			}
		}
	}

	return broken, nil
}
