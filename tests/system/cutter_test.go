package system

import (
	"errors"
	"io"
	"math/rand/v2"
	"net"
	"sync"
	"testing"

	"github.com/weirstor/weir/tests/testenv"
)

// cut is how a cutter ends a connection.
type cut int

const (
	cutBoth   cut = iota // both sides see a reset
	cutClient            // the client sees a reset; the server sees nothing
	cutNone              // neither side sees a reset; traffic just stops
	cutKinds
)

// cutter is a TCP proxy that cuts some connections after a number of bytes from the client,
// regardless of message boundaries.
type cutter struct {
	t       *testing.T
	address string
	wg      sync.WaitGroup

	mu       sync.Mutex
	server   string
	rnd      *rand.Rand
	left     int // connections still to be cut
	done     [cutKinds]int
	listener net.Listener // nil while the cutter is down
	closed   bool         // the test has ended
	conns    []net.Conn
}

// newCutter cuts the first n connections to server after 0.5 to 3.5 MiB, cycling through the three
// kinds of cut. It stops with the test.
func newCutter(t *testing.T, server string, n int, rnd *rand.Rand) *cutter {
	t.Helper()
	p := &cutter{t: t, address: testenv.Address(t), server: server, rnd: rnd, left: n}
	p.setDown(false)
	t.Cleanup(p.close)
	return p
}

func (p *cutter) addr() string { return p.address }

// cuts returns how many connections were cut in each way.
func (p *cutter) cuts() [cutKinds]int {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.done
}

// setDown(true) closes all connections and refuses new ones; setDown(false) accepts them again.
//
// A cutter that is down does not listen, like a stopped gateway. It must not accept connections and
// then reset them: open-iscsi before 2.1.9 never recovers a session whose new connection is reset
// just before the login.
func (p *cutter) setDown(down bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if down {
		p.stopLocked()
	} else {
		p.listenLocked()
	}
}

func (p *cutter) listenLocked() {
	if p.closed || p.listener != nil {
		return
	}
	l, err := net.Listen("tcp", p.address)
	if err != nil {
		p.t.Error(err)
		return
	}
	p.listener = l
	p.wg.Go(func() { p.accept(l) })
}

func (p *cutter) stopLocked() {
	if p.listener != nil {
		_ = p.listener.Close()
		p.listener = nil
	}
	p.dropLocked()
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
	p.mu.Lock()
	p.closed = true
	p.stopLocked()
	p.mu.Unlock()
	p.wg.Wait()
}

func (p *cutter) accept(l net.Listener) {
	for {
		client, err := l.Accept()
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
		if p.listener == nil {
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

// forward copies from the client to the server, and cuts the connection after the given number of
// bytes (-1 for never).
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
