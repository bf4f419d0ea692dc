package main

import (
	"errors"
	"fmt"
	"io"
	"net"
	"runtime"
	"sync/atomic"
	"time"

	"github.com/klauspost/compress/zstd"
	"golang.org/x/sys/unix"

	"github.com/weirstor/weir/tests/harness"
)

// tunnelBuffer is the most that a tunnel compresses at once.
const tunnelBuffer = 1 << 20

// tunnel carries one connection to a server, and compresses the client's bytes on the way.
type tunnel struct {
	port string // on loopback, for the client
	stop func() // waits until the client or the server has disconnected

	compressor, decompressor threadClock
	bytes                    atomic.Int64 // between the two ends, in both directions
}

// startTunnel starts a tunnel across the link of the network, or on loopback if network is nil.
func startTunnel(network *harness.Network, server string) (*tunnel, error) {
	far, err := listenAtOtherSite(network)
	if err != nil {
		return nil, err
	}

	near, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return nil, errors.Join(err, far.Close())
	}

	t := &tunnel{port: fmt.Sprint(near.Addr().(*net.TCPAddr).Port)}
	stopFar := startRelay(countingListener{far, &t.bytes}, server, t.decompressor.measure(decompressStream))
	stopNear := startRelay(near, far.Addr().String(), t.compressor.measure(compressStream))
	t.stop = func() {
		stopNear()
		stopFar()
	}

	return t, nil
}

func listenAtOtherSite(network *harness.Network) (net.Listener, error) {
	if network == nil {
		return net.Listen("tcp", "127.0.0.1:0")
	}
	return network.Listen(secondaryMachine, network.Address(secondaryMachine)+":0")
}

// countingListener counts the bytes of its connections in both directions.
type countingListener struct {
	net.Listener
	bytes *atomic.Int64
}

func (l countingListener) Accept() (net.Conn, error) {
	c, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	return countingConn{c, l.bytes}, nil
}

type countingConn struct {
	net.Conn
	bytes *atomic.Int64
}

func (c countingConn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	c.bytes.Add(int64(n))
	return n, err
}

func (c countingConn) Write(p []byte) (int, error) {
	c.bytes.Add(int64(len(p)))
	return c.Conn.Write(p)
}

// threadClock measures the processor time of one end of a tunnel, apart from the rest of this
// program.
type threadClock struct{ nanoseconds atomic.Int64 }

// used returns the processor time up to the last time that the end has asked for input.
func (c *threadClock) used() time.Duration { return time.Duration(c.nanoseconds.Load()) }

// measure returns a forwarder that runs forward on a thread of its own. forward must not start
// goroutines.
func (c *threadClock) measure(forward forwarder) forwarder {
	return func(to io.Writer, from io.Reader) error {
		runtime.LockOSThread()
		defer runtime.UnlockOSThread()
		return forward(to, clockedReader{from, c, threadTime()})
	}
}

// clockedReader updates a threadClock before each read.
type clockedReader struct {
	io.Reader
	clock *threadClock
	start time.Duration
}

func (r clockedReader) Read(p []byte) (int, error) {
	r.clock.nanoseconds.Store(int64(threadTime() - r.start))
	return r.Reader.Read(p)
}

func threadTime() time.Duration {
	var t unix.Timespec
	_ = unix.ClockGettime(unix.CLOCK_THREAD_CPUTIME_ID, &t) // cannot fail with a valid clock and pointer
	return time.Duration(t.Nano())
}

// compressStream writes one zstd stream at the default level. It flushes after each read, because
// the sender may wait for a reply.
func compressStream(to io.Writer, from io.Reader) error {
	encoder, err := zstd.NewWriter(to, zstd.WithEncoderConcurrency(1))
	if err != nil {
		return err
	}

	buf := make([]byte, tunnelBuffer)
	for {
		n, err := from.Read(buf)
		if err != nil {
			return err
		}
		if _, err := encoder.Write(buf[:n]); err != nil {
			return err
		}
		if err := encoder.Flush(); err != nil {
			return err
		}
	}
}

func decompressStream(to io.Writer, from io.Reader) error {
	decoder, err := zstd.NewReader(from, zstd.WithDecoderConcurrency(1))
	if err != nil {
		return err
	}
	defer decoder.Close()
	_, err = decoder.WriteTo(to)
	return err
}
