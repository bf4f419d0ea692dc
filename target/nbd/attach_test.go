package nbd

import (
	"context"
	"errors"
	"net"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/weirstor/weir/tests/testenv"
)

// gate is an Options.Attach that admits one client at a time.
type gate struct {
	mu       sync.Mutex
	taken    bool
	attempts []Attempt
	detached atomic.Int64
}

func (g *gate) attach(_ context.Context, a Attempt) (Attachment, error) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.attempts = append(g.attempts, a)
	if g.taken {
		return nil, Refuse("%s is in use: detach it there", a.Export.Name)
	}
	g.taken = true
	return g, nil
}

func (g *gate) Detach() {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.taken = false
	g.detached.Add(1)
}

func (g *gate) last() Attempt {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.attempts[len(g.attempts)-1]
}

// Attach is called once per connection. A refused client gets the reason, and a slot is released
// when its connection ends.
func TestAttach(t *testing.T) {
	g := &gate{}
	s, addr := startServer(t, shelf{"v": newProbe(1<<20, 512)}, Options{Attach: g.attach})
	one := attach(t, addr, "v", structured)
	testenv.Until(t, "session", func() bool { return len(s.Sessions()) > 0 }) // the session starts after the last handshake reply

	if list := s.Sessions(); len(list) != 1 || list[0].Attachment != Attachment(g) || list[0].InFlight != 0 {
		t.Errorf("sessions %+v", list)
	}

	two := dial(t, addr, clientFixedNewstyle|clientNoZeroes)
	if r := two.option(optInfo, infoData("v")); r[len(r)-1].kind != repAck {
		t.Errorf("INFO beside a client is answered with %#x", uint32(r[len(r)-1].kind))
	}

	r := two.option(optGo, infoData("v"))
	if last := r[len(r)-1]; last.kind != repErrPolicy || string(last.data) != "v is in use: detach it there" {
		t.Errorf("GO of a second client: %#x %q", uint32(last.kind), last.data)
	}

	one.write(one.header(request{cmd: cmdDisc}))
	testenv.Until(t, "detach", func() bool { return g.detached.Load() == 1 })
	two.begin("v", simple)
	two.mustWrite(0, make([]byte, 512))

	if n := len(g.attempts); n != 3 {
		t.Errorf("%d attempts, want 3", n)
	}
}

// Cutting a client off closes its connection, and frees its slot only after that.
func TestCut(t *testing.T) {
	g := &gate{}
	s, addr := startServer(t, shelf{"v": newProbe(1<<20, 512)}, Options{Attach: g.attach})
	c := attach(t, addr, "v", structured)
	g.last().Cut(errors.New("not wanted any more"))

	if _, err := c.conn.Read(make([]byte, 1)); err == nil {
		t.Error("a client that was cut off gets an answer")
	}

	testenv.Until(t, "detach", func() bool { return g.detached.Load() == 1 })
	if n := len(s.Sessions()); n != 0 {
		t.Errorf("%d sessions after the cut", n)
	}

	g.last().Cut(errors.New("again")) // does not affect later connections
	attach(t, addr, "v", simple).mustWrite(0, make([]byte, 512))
}

// A cut between the attempt and the first request ends the connection too.
func TestCutEarly(t *testing.T) {
	g := &gate{}
	early := func(ctx context.Context, a Attempt) (Attachment, error) {
		p, err := g.attach(ctx, a)
		a.Cut(errors.New("at once"))
		return p, err
	}

	_, addr := startServer(t, shelf{"v": newProbe(1<<20, 512)}, Options{Attach: early})
	c := dial(t, addr, clientFixedNewstyle|clientNoZeroes)
	c.write(append(optionHeader(optExportName, 1), 'v'))

	if _, err := c.conn.Read(make([]byte, 1)); err == nil {
		t.Error("a client that was cut off gets an answer")
	}

	testenv.Until(t, "detach", func() bool { return g.detached.Load() == 1 })
}

// Errors other than a Refusal are not revealed to clients.
func TestAttachHidesErrors(t *testing.T) {
	hide := func(context.Context, Attempt) (Attachment, error) { return nil, os.ErrPermission }
	_, addr := startServer(t, shelf{"v": newProbe(1<<20, 512)}, Options{Attach: hide})
	c := dial(t, addr, clientFixedNewstyle|clientNoZeroes)
	r := c.option(optGo, infoData("v"))
	if last := r[len(r)-1]; last.kind != repErrPolicy || strings.Contains(string(last.data), "permission") {
		t.Errorf("GO: %#x %q", uint32(last.kind), last.data)
	}
}

// On a Unix socket the client is identified by its process.
func TestPeerOfUnixSocket(t *testing.T) {
	l, err := net.Listen("unix", t.TempDir()+"/s")
	if err != nil {
		t.Fatal(err)
	}

	g := &gate{}
	s := NewServer(shelf{"v": newProbe(1<<20, 512)}, Options{Attach: g.attach})
	done := make(chan error, 1)
	go func() { done <- s.Serve(l) }()

	conn, err := net.Dial("unix", l.Addr().String())
	if err != nil {
		t.Fatal(err)
	}

	c := greetServer(t, conn, clientFixedNewstyle|clientNoZeroes)
	c.begin("v", simple)
	if p := g.last().Peer; p.Process != os.Getpid() {
		t.Errorf("peer %+v, want process %d", p, os.Getpid())
	}

	_ = conn.Close()
	if err := s.Close(); err != nil {
		t.Error(err)
	}

	<-done
}

// endRecorder is an Attachment that records how its connection has ended. Detach returns once
// release is closed.
type endRecorder struct {
	hungUp, wrote      bool
	detaching, release chan struct{}
}

func (r *endRecorder) HungUp()                 { r.hungUp = true }
func (r *endRecorder) Ending(_, _, wrote bool) { r.wrote = wrote }

func (r *endRecorder) Detach() {
	close(r.detaching)
	<-r.release
}

// Only a client that ends its own connection has hung up. The server closes its side after Detach
// has returned.
func TestEndOfConnection(t *testing.T) {
	for _, how := range []string{"close", "reset", "trim and close", "cut", "disconnect"} {
		r := &endRecorder{detaching: make(chan struct{}), release: make(chan struct{})}
		attempts := make(chan Attempt, 1)
		_, addr := startServer(t, shelf{"v": newProbe(1<<20, 512)}, Options{Attach: func(_ context.Context, a Attempt) (Attachment, error) {
			attempts <- a
			return r, nil
		}})

		c := attach(t, addr, "v", simple)
		c.mustCall(0, cmdFlush, 0, 0, 0, nil)

		switch how {
		case "cut":
			(<-attempts).Cut(errors.New("cut by the test"))
		case "disconnect":
			c.write(c.header(request{cmd: cmdDisc}))
		case "reset":
			_ = c.conn.(*net.TCPConn).SetLinger(0)
			_ = c.conn.Close()
		case "trim and close":
			c.mustCall(0, cmdTrim, 0, 0, 512, nil)
			_ = c.conn.Close()
		default:
			_ = c.conn.Close()
		}

		<-r.detaching
		if how == "disconnect" {
			_ = c.conn.SetReadDeadline(time.Now().Add(50 * time.Millisecond))
			if _, err := c.conn.Read(make([]byte, 1)); !errors.Is(err, os.ErrDeadlineExceeded) {
				t.Errorf("the connection has ended before Detach has returned: %v", err)
			}
		}

		close(r.release)
		byClient := how != "cut" && how != "disconnect"
		if r.hungUp != byClient || r.wrote != (how == "trim and close") {
			t.Errorf("%s: hung up %v, wrote %v", how, r.hungUp, r.wrote)
		}
	}
}
