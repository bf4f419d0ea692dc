package rpc

import (
	"cmp"
	"context"
	"net"
	"sync"
	"sync/atomic"
	"syscall"

	"golang.org/x/sys/unix"
	"google.golang.org/grpc/credentials"
)

// Traffic counts the bytes that connections send and receive, including HTTP/2 framing but not TLS
// overhead. It is safe for concurrent use.
type Traffic struct {
	Sent     atomic.Uint64 // bytes
	Received atomic.Uint64 // bytes
	Limit    Limit         // limits the send rate

	// Common, if not nil, replaces Limit with a limit that is shared with other Traffics.
	Common atomic.Pointer[Limit]

	scheduler atomic.Pointer[Scheduler]
	open      sync.Map // set of *countedConn
}

// Scheduler wraps a new connection to decide when its data is written. socket is the connection
// below TLS.
type Scheduler func(conn, socket net.Conn) net.Conn

// SetScheduler sets the Scheduler of future connections. The writes that it makes include the wait
// for the limit.
func (t *Traffic) SetScheduler(s Scheduler) { t.scheduler.Store(&s) }

// Queued returns the bytes, over all connections, that were written to the kernel but have not yet
// reached the peer.
func (t *Traffic) Queued() int64 {
	var sum int64
	t.open.Range(func(c, _ any) bool {
		sum += c.(*countedConn).queued()
		return true
	})
	return sum
}

// Delivered returns the total bytes that have reached the peer.
func (t *Traffic) Delivered() int64 { return int64(t.Sent.Load()) - t.Queued() }

// Limited reports whether t.Limit is in effect, meaning that it is set and Common is nil.
func (t *Traffic) Limited() bool { return t.Common.Load() == nil && t.Limit.limited() }

func (t *Traffic) limit() *Limit { return cmp.Or(t.Common.Load(), &t.Limit) }

// counted wraps transport credentials so that their connections are counted in traffic.
type counted struct {
	credentials.TransportCredentials
	traffic *Traffic
}

func (c counted) ClientHandshake(ctx context.Context, host string, raw net.Conn) (net.Conn, credentials.AuthInfo, error) {
	conn, info, err := c.TransportCredentials.ClientHandshake(ctx, host, raw)
	if err != nil {
		return nil, nil, err
	}
	out := &countedConn{Conn: conn, traffic: c.traffic, ended: make(chan struct{})}
	out.raw, _ = raw.(syscall.Conn)
	c.traffic.open.Store(out, nil)
	if schedule := c.traffic.scheduler.Load(); schedule != nil {
		return (*schedule)(out, raw), info, nil
	}
	return out, info, nil
}

func (c counted) Clone() credentials.TransportCredentials {
	return counted{c.TransportCredentials.Clone(), c.traffic}
}

type countedConn struct {
	net.Conn
	traffic *Traffic
	raw     syscall.Conn // below TLS; nil: not a socket
	once    sync.Once
	ended   chan struct{} // closed by Close
}

// queued returns the bytes that the peer has not acknowledged (SIOCOUTQ, tcp(7)), or 0 if the
// kernel cannot report them.
func (c *countedConn) queued() int64 {
	if c.raw == nil {
		return 0
	}

	rc, err := c.raw.SyscallConn()
	if err != nil {
		return 0
	}

	n := 0
	if rc.Control(func(fd uintptr) { n, err = unix.IoctlGetInt(int(fd), unix.SIOCOUTQ) }) != nil || err != nil {
		return 0
	}
	return int64(n)
}

func (c *countedConn) Close() error {
	c.traffic.open.Delete(c)
	c.once.Do(func() { close(c.ended) })
	return c.Conn.Close()
}

func (c *countedConn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	c.traffic.Received.Add(uint64(n))
	return n, err
}

func (c *countedConn) Write(p []byte) (int, error) {
	all := 0
	for c.traffic.limit().limited() && len(p) > 0 {
		part := p[:min(len(p), limitSlice)]
		if !c.traffic.limit().wait(len(part), c.ended) {
			return all, net.ErrClosed
		}
		n, err := c.Conn.Write(part)
		c.traffic.Sent.Add(uint64(n))
		if all += n; err != nil {
			return all, err
		}
		p = p[n:]
	}

	if len(p) == 0 && all > 0 {
		return all, nil
	}

	n, err := c.Conn.Write(p)
	c.traffic.Sent.Add(uint64(n))
	return all + n, err
}
