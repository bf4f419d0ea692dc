package system

import (
	"context"
	"errors"
	"io"
	"math/rand/v2"
	"net"
	"sync"
	"testing"
	"time"

	"github.com/weirstor/weir/target/iscsi"
	"github.com/weirstor/weir/target/iscsi/initiator"
	"github.com/weirstor/weir/target/nbd/client"
	"github.com/weirstor/weir/tests/stamp"
)

// line is a TCP proxy whose connections can be cut. The server either notices or is left with a
// half-open connection.
type line struct {
	l      net.Listener
	server string

	mu    sync.Mutex
	open  []net.Conn // to clients
	stale []net.Conn // to the server, without a client
	wg    sync.WaitGroup
}

func newLine(t *testing.T, server string) *line {
	n := &line{l: listen(t), server: server}
	n.wg.Go(func() {
		for {
			c, err := n.l.Accept()
			if err != nil {
				return
			}
			n.wg.Go(func() { n.join(c) })
		}
	})

	t.Cleanup(func() {
		_ = n.l.Close()
		n.cut(false)
		n.forget()
		n.wg.Wait()
	})
	return n
}

// join forwards traffic between c and the server until c is cut.
func (n *line) join(c net.Conn) {
	s, err := net.Dial("tcp", n.server)
	if err != nil {
		_ = c.Close()
		return
	}

	n.mu.Lock()
	n.open = append(n.open, c)
	n.stale = append(n.stale, s)
	n.mu.Unlock()

	n.wg.Go(func() {
		_, _ = io.Copy(c, s)
		_ = c.Close()
	})

	_, _ = io.Copy(s, c)
}

// cut closes the client side of all connections, and also the server side unless silently is set.
func (n *line) cut(silently bool) {
	n.mu.Lock()
	defer n.mu.Unlock()

	for _, s := range n.stale {
		_ = s.SetWriteDeadline(time.Unix(1, 0)) // data in transit is lost
		_, _ = s.Write(nil)                     // waits for a write in progress
	}

	for _, c := range n.open {
		_ = c.Close()
	}

	n.open = nil
	if !silently {
		n.forgetLocked()
	}
}

// forget closes all connections to the server, including those without a client.
func (n *line) forget() {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.forgetLocked()
}

func (n *line) forgetLocked() {
	for _, s := range n.stale {
		_ = s.Close()
	}
	n.stale = nil
}

// path is one connection to a volume.
type path interface {
	stamp.Device
	Close() error
}

// resender is a client that resends a broken connection's unacknowledged requests over another
// path.
type resender struct {
	t     *testing.T
	ctx   context.Context
	dials []func(context.Context, *rand.Rand) (path, error)

	mu  sync.Mutex
	rng *rand.Rand
	now path
	all []path
}

func dialNBDPath(addr string) func(context.Context, *rand.Rand) (path, error) {
	return func(context.Context, *rand.Rand) (path, error) {
		c, err := client.Dial(addr, "v")
		return nbdDevice{c}, err
	}
}

// dialISCSIPath logs in as a new port of the same initiator each time, as multipathing does.
func dialISCSIPath(addr string) func(context.Context, *rand.Rand) (path, error) {
	return func(ctx context.Context, rng *rand.Rand) (path, error) {
		isid := [6]byte{0x80, byte(rng.Uint32()), byte(rng.Uint32()), byte(rng.Uint32()), byte(rng.Uint32()), byte(rng.Uint32())}
		s, err := initiator.Dial(ctx, addr, iscsi.IQN("v"), initiator.Options{ISID: isid})
		return iscsiDevice{s}, err
	}
}

// path returns the current path, replacing it first if it equals lost.
func (r *resender) path(lost path) path {
	r.mu.Lock()
	defer r.mu.Unlock()

	for r.now == lost {
		p, err := r.dials[r.rng.IntN(len(r.dials))](r.ctx, r.rng)
		if r.ctx.Err() != nil {
			r.t.Fatal(r.ctx.Err())
		}
		if err == nil {
			r.now, r.all = p, append(r.all, p)
		}
	}

	return r.now
}

// do sends a request until it is answered.
func (r *resender) do(request func(stamp.Device) error) error {
	for p := r.path(nil); ; p = r.path(p) {
		if err := request(p); !errors.Is(err, errLost) {
			return err
		}
	}
}

func (r *resender) WriteAt(p []byte, off int64, fua bool) error {
	return r.do(func(d stamp.Device) error { return d.WriteAt(p, off, fua) })
}

func (r *resender) WriteZeroes(off, n int64) error {
	return r.do(func(d stamp.Device) error { return d.WriteZeroes(off, n) })
}

func (r *resender) Flush() error { return r.do(stamp.Device.Flush) }

func (r *resender) close() {
	for _, p := range r.all {
		_ = p.Close()
	}
}
