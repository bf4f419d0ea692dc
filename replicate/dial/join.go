package dial

import (
	"net"
	"sync"
	"sync/atomic"
)

// tlsRecordBytes is the most data that one TLS record carries (RFC 8446, section 5.1).
const tlsRecordBytes = 16 << 10

var recordBuffers = sync.Pool{New: func() any { return new([]byte) }}

// Joiner is a connection below TLS that sends all records of one large write with one system call.
// Package tls makes a call for each record. Nothing stays buffered between writes.
type Joiner struct {
	net.Conn

	joining atomic.Bool // a large write is in progress
	mu      sync.Mutex  // orders the writes to Conn; TLS also writes while it reads or closes
	records *[]byte     // not nil while records are collected
}

func (j *Joiner) Write(p []byte) (int, error) {
	j.mu.Lock()
	defer j.mu.Unlock()
	if j.records == nil {
		return j.Conn.Write(p)
	}
	*j.records = append(*j.records, p...)
	return len(p), nil
}

// Above wraps conn, the TLS connection on top of j, so that its writes are joined.
func (j *Joiner) Above(conn net.Conn) net.Conn { return &joined{Conn: conn, below: j} }

type joined struct {
	net.Conn
	below   *Joiner
	writing sync.Mutex
}

func (c *joined) Write(p []byte) (int, error) {
	c.writing.Lock()
	defer c.writing.Unlock()

	if len(p) <= tlsRecordBytes {
		return c.Conn.Write(p)
	}

	j, records := c.below, recordBuffers.Get().(*[]byte)
	defer recordBuffers.Put(records)

	j.joining.Store(true)
	defer j.joining.Store(false)

	j.mu.Lock()
	*records, j.records = (*records)[:0], records
	j.mu.Unlock()

	n, err := c.Conn.Write(p)

	j.mu.Lock()
	defer j.mu.Unlock()

	j.records = nil
	if _, sendErr := j.Conn.Write(*records); sendErr != nil {
		return 0, sendErr
	}
	return n, err
}

// Close interrupts a write that is in progress, as tls.Conn does. TLS would otherwise wait to send
// its closing alert.
func (c *joined) Close() error {
	if c.below.joining.Load() {
		return c.below.Close()
	}
	return c.Conn.Close()
}
