package rpc

import (
	"context"
	"net"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/weirstor/weir/replicate/dial"
)

// fullSocket is a connection whose writes block until it is closed, once full is set.
type fullSocket struct {
	net.Conn
	full    *atomic.Bool
	closed  chan struct{}
	onClose func()
}

func (s fullSocket) Write(p []byte) (int, error) {
	if s.full.Load() {
		<-s.closed
	}
	return s.Conn.Write(p)
}

func (s fullSocket) Close() error {
	s.onClose()
	return s.Conn.Close()
}

// Close ends a connection to a node that has stopped reading, and does not wait until gRPC gives it
// up.
func TestCloseWithFullSocket(t *testing.T) {
	nodes, _, conf := startNodes(t, 1)
	var traffic Traffic
	var used atomic.Pointer[lane]
	var full, beforeGRPC atomic.Bool
	c := dialNodes(t, conf, &traffic, nodes[0].address)
	c.dial = func(ctx context.Context, addr string) (net.Conn, error) {
		conn, err := dial.TCP(ctx, addr)
		closed := make(chan struct{})
		return fullSocket{conn, &full, closed, sync.OnceFunc(func() {
			beforeGRPC.Store(used.Load().conn.Load() != nil) // gRPC's Close clears the field first
			close(closed)
		})}, err
	}

	askLeader(t, c)
	used.Store(c.mu.lanes[traffic.laneFor(nodes[0].address, 0)])
	full.Store(true)
	if err := c.Close(); err != nil || !beforeGRPC.Load() {
		t.Errorf("Close has waited for gRPC's timeout; error: %v", err)
	}
}
