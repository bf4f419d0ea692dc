package initiator

import (
	"errors"
	"net"
	"sync"
	"testing"

	"github.com/weirstor/weir/target/iscsi/wire"
)

// stalledConn delivers a header, and then holds the read of the data until resume is closed, even
// if it is closed itself.
type stalledConn struct {
	net.Conn
	header          []byte
	reading, resume chan struct{}
}

func (c *stalledConn) Read(p []byte) (int, error) {
	if len(c.header) > 0 {
		n := copy(p, c.header)
		c.header = c.header[n:]
		return n, nil
	}
	close(c.reading)
	<-c.resume
	return 0, net.ErrClosed
}

func (*stalledConn) Close() error { return nil }

// A call must not return while the reader can still write to the caller's buffer.
func TestCallOutlivesItsDataIn(t *testing.T) {
	var h wire.Header
	h.SetOpcode(wire.DataIn)
	h.SetITT(1)
	h.SetDataLen(512)
	nc := &stalledConn{header: h[:], reading: make(chan struct{}), resume: make(chan struct{})}
	s := &Session{nc: nc, rd: wire.NewReader(nc, 4096)}
	s.rd.MaxData, s.room = 512, sync.NewCond(&s.mu)
	c := s.newCall()
	c.in, s.calls = make([]byte, 512), map[uint32]*call{1: c}
	s.wg.Go(s.read)
	<-nc.reading
	s.fail(ErrClosed)

	if len(c.done) > 0 {
		t.Error("the call ended while its data was being read")
	}

	close(nc.resume)
	s.wg.Wait()
	if len(c.done) != 1 || !errors.Is(c.outcome, ErrClosed) {
		t.Errorf("the call ended %d times with %v, want once with %v", len(c.done), c.outcome, ErrClosed)
	}
}
