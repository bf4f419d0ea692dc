package nbd

import (
	"io"
	"net"
	"os"
	"sync/atomic"
	"syscall"
	"time"
)

// readTick is how long a Read waits for data before it times out, so that the caller can check its
// own time limits.
const readTick = 5 * time.Second

// transport carries the bytes of one connection in the transmission phase. Only one goroutine at a
// time may read, and only one may write. The other methods may be called from any goroutine before
// Close.
type transport interface {
	// Read blocks until data is available and returns it. After about readTick without data it
	// returns an error that wraps os.ErrDeadlineExceeded, and can then be called again.
	Read(p []byte) (int, error)

	// Write sends all of p or returns an error. It fails if the client reads nothing for the stall
	// timeout.
	Write(p []byte) (int, error)

	// WriteAll sends all of bufs, in order, and may change the slice itself.
	WriteAll(bufs net.Buffers) error

	// StopReading makes Read return io.EOF, at the latest once the data already received has been
	// read.
	StopReading()

	// Socket calls do with the socket's file descriptor, if there is one, so that the caller can
	// query the kernel about the connection.
	Socket(do func(fd int))

	// Abort makes Read and Write fail.
	Abort()

	// Close closes the connection, with an orderly shutdown in the case of TLS. No other goroutine
	// may still be using the transport.
	Close() error
}

// netTransport is a transport over any net.Conn; used for TLS.
type netTransport struct {
	conn    net.Conn
	stall   time.Duration
	stopped atomic.Bool
}

func (t *netTransport) Read(p []byte) (int, error) {
	if err := t.conn.SetReadDeadline(time.Now().Add(readTick)); err != nil {
		return 0, err
	}
	if t.stopped.Load() {
		return 0, io.EOF
	}

	n, err := t.conn.Read(p)
	if n > 0 {
		return n, nil
	}
	if err != nil && t.stopped.Load() {
		return 0, io.EOF
	}
	return 0, err
}

// netStep is the number of bytes that a client must read per stall timeout. It lets a slow client
// count as making progress.
const netStep = 64 << 10

func (t *netTransport) Write(p []byte) (int, error) {
	done := 0
	for done < len(p) {
		if err := t.conn.SetWriteDeadline(time.Now().Add(t.stall)); err != nil {
			return done, err
		}
		n, err := t.conn.Write(p[done:min(len(p), done+netStep)])
		if done += n; err != nil {
			return done, err
		}
	}
	return done, nil
}

func (t *netTransport) WriteAll(bufs net.Buffers) error {
	for _, b := range bufs {
		if _, err := t.Write(b); err != nil {
			return err
		}
	}
	return nil
}

func (t *netTransport) StopReading() {
	t.stopped.Store(true)
	_ = t.conn.SetReadDeadline(time.Now())
}

func (t *netTransport) Abort() {
	t.stopped.Store(true)
	if c, ok := t.conn.(interface{ NetConn() net.Conn }); ok {
		_ = c.NetConn().Close() // closing the TLS connection itself would wait for the client
		return
	}
	_ = t.conn.Close()
}

func (t *netTransport) Socket(do func(fd int)) {
	conn := t.conn
	if c, ok := conn.(interface{ NetConn() net.Conn }); ok {
		conn = c.NetConn()
	}
	if c, ok := conn.(syscall.Conn); ok {
		if raw, err := c.SyscallConn(); err == nil {
			_ = raw.Control(func(fd uintptr) { do(int(fd)) }) // fails only if the connection is closed
		}
	}
}

func (t *netTransport) Close() error { return t.conn.Close() }

// isTick reports whether an error from Read is only the periodic timeout (see readTick).
func isTick(err error) bool {
	return err != nil && os.IsTimeout(err)
}
