package system

import (
	"errors"
	"io"
	"math/rand/v2"
	"net"
	"sync"
	"testing"
)

// cut is how a cutter ends a connection.
type cut int

const (
	cutBoth   cut = iota // both sides see a reset
	cutClient            // the client sees a reset; the server sees nothing
	cutNone              // neither side sees a reset; traffic just stops
	cutKinds
)

// cutter is a TCP proxy that cuts some connections after a number of bytes from the client, regardless of message boundaries.
type cutter struct {
	listener net.Listener
	wg       sync.WaitGroup

	mu     sync.Mutex
	server string
	rnd    *rand.Rand
	left   int // connections still to be cut
	done   [cutKinds]int
	down   bool // all connections are refused
	conns  []net.Conn
}

// newCutter cuts the first n connections to server after 0.5 to 3.5 MiB, cycling through the three kinds of cut. It stops with the test.
func newCutter(t *testing.T, server string, n int, rnd *rand.Rand) *cutter {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	p := &cutter{listener: l, server: server, rnd: rnd, left: n}
	p.wg.Go(p.accept)
	t.Cleanup(p.close)
	return p
}

func (p *cutter) addr() string { return p.listener.Addr().String() }

// cuts returns how many connections were cut in each way.
func (p *cutter) cuts() [cutKinds]int {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.done
}

// setDown(true) closes all connections and refuses new ones; setDown(false) accepts them again.
func (p *cutter) setDown(down bool) {
	p.mu.Lock()
	p.down = down
	if down {
		p.dropLocked()
	}
	p.mu.Unlock()
}

// lead sends new connections to another server.
func (p *cutter) lead(server string) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.server = server
}

func (p *cutter) dropLocked() {
	for _, c := range p.conns {
		reset(c)
	}
	p.conns = nil
}

func (p *cutter) close() {
	_ = p.listener.Close()
	p.setDown(true)
	p.wg.Wait()
}

func (p *cutter) accept() {
	for {
		client, err := p.listener.Accept()
		if err != nil {
			return
		}
		p.mu.Lock()
		to := p.server
		p.mu.Unlock()
		server, err := net.Dial("tcp", to)
		if err != nil {
			_ = client.Close()
			continue
		}
		p.mu.Lock()
		p.conns = append(p.conns, client, server)
		if p.down {
			p.dropLocked()
		}
		after, how := int64(-1), cut(p.left)%cutKinds
		if p.left > 0 {
			p.left--
			after = 1<<19 + p.rnd.Int64N(3<<20)
		}
		p.mu.Unlock()
		p.wg.Go(func() { p.forward(server, client, after, how) })
		p.wg.Go(func() { p.back(client, server) })
	}
}

// forward copies from the client to the server, and cuts the connection after the given number of bytes (-1 for never).
func (p *cutter) forward(server, client net.Conn, after int64, how cut) {
	if after < 0 {
		_, _ = io.Copy(server, client)
		_ = server.Close()
		return
	}
	if _, err := io.CopyN(server, client, after); err != nil {
		_ = server.Close() // the client disconnected first
		return
	}
	p.mu.Lock()
	p.done[how]++
	p.mu.Unlock()
	switch how {
	case cutBoth:
		reset(server)
		reset(client)
	case cutClient:
		reset(client)
	}
}

// back copies from the server to the client until either side closes.
func (p *cutter) back(client, server net.Conn) {
	if _, err := io.Copy(client, server); err == nil || !errors.Is(err, net.ErrClosed) {
		_ = client.Close()
	}
}

// reset closes c with a TCP reset.
func reset(c net.Conn) {
	_ = c.(*net.TCPConn).SetLinger(0)
	_ = c.Close()
}
