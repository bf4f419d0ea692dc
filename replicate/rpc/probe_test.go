package rpc

import (
	"context"
	"io"
	"net"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials"

	"github.com/weirstor/weir/tests/testenv"
)

// knocked is a node that answers leader probes, and answers Points once held is closed.
type knocked struct {
	UnimplementedClusterServer
	UnimplementedProviderServer
	leading atomic.Bool
	knocks  atomic.Int32
	now     atomic.Int32  // probes in progress
	most    atomic.Int32  // approximate maximum of now
	takes   time.Duration // duration of each probe
	held    chan struct{} // Points is answered when it is closed
}

func (k *knocked) Lead(context.Context, *LeadRequest) (*LeadReply, error) {
	k.most.Store(max(k.most.Load(), k.now.Add(1)))
	defer k.now.Add(-1)
	time.Sleep(k.takes)
	k.knocks.Add(1)
	return &LeadReply{Leading: k.leading.Load()}, nil
}

func (k *knocked) Points(ctx context.Context, _ *PointsRequest) (*PointsReply, error) {
	select {
	case <-k.held:
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	return &PointsReply{Points: []*PointInfo{{Number: uint64(k.knocks.Load())}}}, nil
}

func (k *knocked) serve(t *testing.T, server credentials.TransportCredentials) string {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	s := grpc.NewServer(append(ServerOptions(), grpc.Creds(server))...)
	RegisterProviderServer(s, k)
	RegisterClusterServer(s, k)
	go func() { _ = s.Serve(l) }()
	t.Cleanup(s.Stop)
	return l.Addr().String()
}

// A call stays with a slow node as long as it answers leader probes, even if another node claims to
// be the leader.
func TestSlowNodeIsWaitedFor(t *testing.T) {
	server, conf := testTLS(t)
	slow, other := &knocked{held: make(chan struct{})}, &knocked{held: make(chan struct{})}
	other.leading.Store(true)
	c := dialNodes(t, conf, nil, slow.serve(t, credentials.NewTLS(server)), other.serve(t, credentials.NewTLS(server)))
	c.probeAfter = time.Millisecond

	answered := make(chan error, 1)
	var knocks uint64
	go func() {
		r, err := NewProviderClient(c).Points(t.Context(), &PointsRequest{})
		if err == nil {
			knocks = r.GetPoints()[0].GetNumber()
		}
		answered <- err
	}()

	testenv.Until(t, "the slow node has been probed three times", func() bool { return slow.knocks.Load() >= 3 })
	close(slow.held)
	if err := <-answered; err != nil || knocks < 3 {
		t.Fatalf("%v, %d knocks", err, knocks)
	}
}

// The client leaves an unresponsive node for one that claims to be the leader.
func TestSilentNodeIsLeft(t *testing.T) {
	server, conf := testTLS(t)
	silent, other := &knocked{held: make(chan struct{})}, &knocked{held: make(chan struct{})}
	other.leading.Store(true)
	close(silent.held)
	close(other.held)
	wall := newWall(t, silent.serve(t, credentials.NewTLS(server)))
	c := dialNodes(t, conf, nil, wall.addr(), other.serve(t, credentials.NewTLS(server)))
	c.probeAfter = time.Millisecond

	calls := NewProviderClient(c)
	if _, err := calls.Points(t.Context(), &PointsRequest{}); err != nil || other.knocks.Load() > 0 && silent.knocks.Load() == 0 {
		t.Fatal(err)
	}

	wall.close()
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	defer cancel()

	before := other.knocks.Load()
	if _, err := calls.Points(ctx, &PointsRequest{}); err != nil || other.knocks.Load() == before {
		t.Errorf("%v, %d knocks at the other node", err, other.knocks.Load()-before)
	}
}

// The clients of a Line share their probes of a node, with one in flight at a time.
func TestLooksAreShared(t *testing.T) {
	server, conf := testTLS(t)
	slow := &knocked{held: make(chan struct{}), takes: 5 * time.Millisecond}
	addresses := []string{slow.serve(t, credentials.NewTLS(server)), testenv.Address(t)}

	const calls = 64
	var line Line
	var wg sync.WaitGroup
	for range calls {
		c := dialNodes(t, conf, nil, addresses...)
		c.opt.Line = &line
		c.probeAfter = time.Millisecond
		wg.Go(func() {
			if _, err := NewProviderClient(c).Points(t.Context(), &PointsRequest{}); err != nil {
				t.Error(err)
			}
		})
	}

	testenv.Until(t, "the node has been probed three times", func() bool { return slow.knocks.Load() >= 3 })
	if n := slow.most.Load(); n != 1 {
		t.Errorf("%d looks at the same time, want 1", n)
	}

	close(slow.held)
	wg.Wait()
}

// wall forwards connections to a server until it is closed. After that, existing and new
// connections hang.
type wall struct {
	l      net.Listener
	server string
	shut   chan struct{}
	wg     sync.WaitGroup

	mu    sync.Mutex
	conns []net.Conn
}

func newWall(t *testing.T, server string) *wall {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}

	w := &wall{l: l, server: server, shut: make(chan struct{})}
	w.wg.Go(w.accept)

	t.Cleanup(func() {
		_ = l.Close()
		w.mu.Lock()
		for _, c := range w.conns {
			_ = c.Close()
		}
		w.mu.Unlock()
		w.wg.Wait()
	})
	return w
}

func (w *wall) addr() string { return w.l.Addr().String() }

func (w *wall) close() { close(w.shut) }

func (w *wall) accept() {
	for {
		in, err := w.l.Accept()
		if err != nil {
			return
		}

		out, err := net.Dial("tcp", w.server)
		if err != nil {
			_ = in.Close()
			continue
		}

		w.mu.Lock()
		w.conns = append(w.conns, in, out)
		w.mu.Unlock()

		w.wg.Go(func() { w.pass(out, in) })
		w.wg.Go(func() { w.pass(in, out) })
	}
}

func (w *wall) pass(to io.Writer, from io.Reader) {
	b := make([]byte, 32<<10)
	for {
		n, err := from.Read(b)
		if err != nil {
			return
		}

		select {
		case <-w.shut:
			continue
		default:
		}

		if _, err := to.Write(b[:n]); err != nil {
			return
		}
	}
}
