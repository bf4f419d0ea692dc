package rpc

import (
	"net"
	"sync"
	"time"
)

// heartbeatAfter is how long a node receives data before it sends something in return.
const heartbeatAfter = 5 * time.Second

// From RFC 9113, sections 4.1, 6.2, 6.7 and 6.10.
const (
	frameHeadBytes    = 9
	frameHeaders      = 0x1
	framePing         = 0x6
	frameContinuation = 0x9
	flagEndHeaders    = 0x4
)

var pingFrame = [frameHeadBytes + 8]byte{2: 8, 3: framePing}

// WithHeartbeat wraps the server's end of an HTTP/2 connection, so that it sends a ping now and then
// while it receives a long request.
//
// A relay such as an SSH tunnel acknowledges megabytes at once, and then nothing while a slow line
// carries them. The caller's own pings wait behind that data, and gRPC's server pings only a silent
// caller. Without the heartbeat, the caller would take the connection for dead.
func WithHeartbeat(conn net.Conn) net.Conn { return &heartbeatConn{Conn: conn} }

type heartbeatConn struct {
	net.Conn

	mu       sync.Mutex // held during each write
	written  frameTracker
	received int       // bytes since the last write
	since    time.Time // when the first of them arrived
}

func (c *heartbeatConn) Write(p []byte) (int, error) {
	c.mu.Lock()
	defer c.mu.Unlock()

	n, err := c.Conn.Write(p)
	c.written.advance(p[:n])
	c.received = 0
	return n, err
}

func (c *heartbeatConn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	if !c.mu.TryLock() { // a write is in progress, which the caller will notice as well
		return n, err
	}
	defer c.mu.Unlock()

	if c.received == 0 {
		c.since = time.Now()
	}
	c.received += n

	due := c.received >= progressBytes && time.Since(c.since) >= heartbeatAfter
	if due && err == nil && c.written.betweenFrames() {
		c.received = 0
		_, err = c.Conn.Write(pingFrame[:])
	}
	return n, err
}

// frameTracker follows the frames in a stream of HTTP/2.
type frameTracker struct {
	head      [frameHeadBytes]byte // of the current or the latest frame
	headBytes int                  // of an incomplete head
	payload   int                  // bytes of the current frame that are still to come
}

func (t *frameTracker) advance(p []byte) {
	for len(p) > 0 {
		skipped := min(t.payload, len(p))
		t.payload -= skipped
		copied := copy(t.head[t.headBytes:], p[skipped:])
		t.headBytes += copied
		p = p[skipped+copied:]

		if t.headBytes == frameHeadBytes {
			t.headBytes = 0
			t.payload = int(t.head[0])<<16 | int(t.head[1])<<8 | int(t.head[2])
		}
	}
}

// betweenFrames reports whether a frame may be inserted here. A block of headers must stay together.
func (t *frameTracker) betweenFrames() bool {
	hasHeaders := t.head[3] == frameHeaders || t.head[3] == frameContinuation
	inHeaders := hasHeaders && t.head[4]&flagEndHeaders == 0
	return t.headBytes == 0 && t.payload == 0 && !inHeaders
}
