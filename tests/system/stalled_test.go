package system

import (
	"bytes"
	"context"
	"errors"
	"math/rand/v2"
	"net"
	"sync/atomic"
	"testing"
	"time"

	"github.com/weirstor/weir/target/iscsi"
	"github.com/weirstor/weir/target/nbd"
)

var stalledContent = bytes.Repeat([]byte{1}, 4096)

// stalling is a listener whose readers can be stalled right after they have read a write request.
type stalling struct {
	net.Listener
	next    atomic.Bool // stall the next reader
	stalled chan struct{}
	resume  chan struct{}
}

type stallingConn struct {
	*net.TCPConn
	of *stalling
}

func (l *stalling) Accept() (net.Conn, error) {
	c, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	return stallingConn{c.(*net.TCPConn), l}, nil
}

func (c stallingConn) Read(p []byte) (int, error) {
	n, err := c.TCPConn.Read(p)
	if bytes.Contains(p[:n], stalledContent[:8]) && c.of.next.Swap(false) {
		close(c.of.stalled)
		<-c.of.resume
	}
	return n, err
}

// A server stalls after reading a write, while its client reconnects, repeats the write, and writes
// newer data (G12).
func TestSentAgainWhileStalled(t *testing.T) {
	o := newOrdered(t)
	var s targets
	s.add("v", iscsi.Access{})
	s.devs[iscsi.IQN("v")] = o.v

	for name, tc := range map[string]struct {
		server interface {
			Serve(net.Listener) error
			Close() error
		}
		dial func(string) func(context.Context, *rand.Rand) (path, error)
	}{
		"NBD":   {nbd.NewServer(one{o.v}, nbd.Options{}), dialNBDPath},
		"iSCSI": {iscsi.NewServer(&s, iscsi.Options{}), dialISCSIPath},
	} {
		t.Run(name, func(t *testing.T) {
			l := &stalling{Listener: listen(t), stalled: make(chan struct{}), resume: make(chan struct{})}
			go func() { _ = tc.server.Serve(l) }()

			rng := newRand(t)
			dial := func() path {
				p, err := tc.dial(l.Addr().String())(t.Context(), rng)
				if err != nil {
					t.Fatal(err)
				}
				t.Cleanup(func() { _ = p.Close() })
				return p
			}

			older, newer := stalledContent, bytes.Repeat([]byte{2}, 4096)
			first, answered := dial(), make(chan error, 1)
			l.next.Store(true)
			go func() { answered <- first.WriteAt(older, 0, false) }()

			select {
			case <-l.stalled:
			case err := <-answered:
				t.Fatalf("the write was not stalled: %v", err)
			}

			second := dial()
			time.AfterFunc(300*time.Millisecond, func() { close(l.resume) })
			got := make([]byte, 4096)
			err := errors.Join(second.WriteAt(older, 0, false), second.WriteAt(newer, 0, false), <-answered, o.v.ReadAt(got, 0),
				first.Close(), second.Close(), tc.server.Close())
			if err != nil || !bytes.Equal(got, newer) {
				t.Errorf("the volume holds write %d, want 2; %v", got[0], err)
			}
		})
	}
}
