package admin

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/weirstor/weir/admin/api"
)

// openConns is a listener that tracks the peak number of open connections.
type openConns struct {
	net.Listener
	mu        sync.Mutex
	now, most int
}

type openConn struct {
	net.Conn
	closed func()
}

func (l *openConns) add(n int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.now += n
	l.most = max(l.most, l.now)
}

func (l *openConns) mostOpen() int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.most
}

func (l *openConns) Accept() (net.Conn, error) {
	c, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	l.add(1)
	return &openConn{c, sync.OnceFunc(func() { l.add(-1) })}, nil
}

func (c *openConn) Close() error {
	defer c.closed()
	return c.Conn.Close()
}

// An unauthenticated flood of connections neither exhausts the process's file descriptors nor
// disconnects users' pages.
//
//weir:race
func TestFloodOfConnections(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}

	count := &openConns{Listener: l}
	addr := serveOn(t, count)
	page, err := http.DefaultClient.Do(asking(t, "GET", "http://"+addr+"/api/v1/status", nil))
	if err != nil {
		t.Fatal(err)
	}

	_ = page.Body.Close()
	r := asking(t, "GET", "http://"+addr+"/api/v1/events?status=0.25", nil)
	r.Header.Set("Accept", "text/event-stream")

	if page, err = http.DefaultClient.Do(r); err != nil {
		t.Fatal(err)
	}
	defer page.Body.Close()

	for i := range connsMax + 300 {
		c, err := net.Dial("tcp", addr)
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()

		_ = c.SetDeadline(time.Now().Add(time.Minute))
		switch i % 3 {
		case 0: // sends nothing
		case 1:
			_, _ = io.WriteString(c, "GET /healthz HTTP/1.1\r\nHost: localhost\r\nX: ") // it may be cut off already
		case 2:
			_, _ = io.WriteString(c, "GET /healthz HTTP/1.1\r\nHost: localhost\r\n\r\n")
		}
	}

	get(t, "http://"+addr+"/api/v1/status")
	if most := count.mostOpen(); most > connsMax+1 { // the extra connection is accepted before another is closed
		t.Errorf("%d connections were open at a time", most)
	}

	states := 0
	for s := bufio.NewScanner(page.Body); states < 3; {
		if !s.Scan() {
			t.Fatalf("the open page was cut off: %v", s.Err())
		}
		if strings.HasPrefix(s.Text(), "event: status") {
			states++
		}
	}
}

// The evicted connection is the oldest idle one of the peer that has the most.
func TestWhoseConnectionEnds(t *testing.T) {
	var s connTracker
	at := func(ip string, port int) net.Conn {
		return &addressed{from: &net.TCPAddr{IP: net.ParseIP(ip), Port: port}}
	}

	first := at("10.0.0.1", 1)
	s.track(first, http.StateNew)
	served := at("2001:db8::1", 1)
	s.track(served, http.StateNew)
	done := s.protect(s.connContext(t.Context(), served))

	var flood []net.Conn
	for i := range connsMax - 2 {
		flood = append(flood, at(fmt.Sprintf("2001:db8::%x", i+2), 1)) // all of one network
		s.track(flood[i], http.StateNew)
	}

	ended := func(c net.Conn) bool { return c.(*addressed).closed }
	s.track(at("10.0.0.2", 1), http.StateNew)
	if !ended(flood[0]) || ended(flood[1]) || ended(first) || ended(served) {
		t.Errorf("flood %v %v, first %v, served %v", ended(flood[0]), ended(flood[1]), ended(first), ended(served))
	}

	done()
	s.track(at("10.0.0.3", 1), http.StateNew)
	if !ended(served) || len(s.all) != connsMax {
		t.Errorf("served %v, %d are known", ended(served), len(s.all))
	}
}

// addressed is a fake connection with only a peer address.
type addressed struct {
	net.Conn
	from   net.Addr
	closed bool
}

func (a *addressed) RemoteAddr() net.Addr { return a.from }
func (a *addressed) Close() error         { a.closed = true; return nil }

// A user who exceeds the limit of concurrent requests gets an error that says so.
//
//weir:race
func TestTooManyCalls(t *testing.T) {
	s, h := start(t, newFake(), true)
	tok, err := s.guard.gate.AddToken("test", api.TokenCreate{Name: "ci", Role: "viewer"})
	if err != nil {
		t.Fatal(err)
	}

	caller := s.guard.gate.Bearer(tok.Secret)
	var done []func()
	for {
		_, d, err := s.guard.gate.Enter(t.Context(), caller)
		if err != nil {
			break
		}
		done = append(done, d)
	}

	if resp, text := call(t, h, "GET", "/me", "", "Authorization", "Bearer "+tok.Secret); resp.StatusCode != http.StatusTooManyRequests || !strings.Contains(text, "ci") {
		t.Errorf("%d %s", resp.StatusCode, text)
	}

	for _, d := range done {
		d()
	}

	if resp, text := call(t, h, "GET", "/me", "", "Authorization", "Bearer "+tok.Secret); resp.StatusCode != http.StatusOK {
		t.Errorf("%d %s", resp.StatusCode, text)
	}
}

// A connection that never sent a request does not delay Close.
//
//weir:race
func TestCloseWithSilentConnection(t *testing.T) {
	s, err := New(Options{
		Backend:  backendOf(newFake()),
		EventLog: NewEventLog(),
		Logger:   slog.New(slog.DiscardHandler),
		Gate:     testGate(t),
		Dir:      t.TempDir(),
		Loopback: true,
	})
	if err != nil {
		t.Fatal(err)
	}

	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}

	s.Serve(l)
	c, err := net.Dial("tcp", l.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()

	resp, err := http.Get("http://" + l.Addr().String() + "/healthz") // accepted after c
	if err != nil {
		t.Fatal(err)
	}

	_ = resp.Body.Close()
	http.DefaultClient.CloseIdleConnections()
	ctx, cancel := context.WithCancel(t.Context())
	cancel() // give Close no time for active connections

	if err := s.Close(ctx); err != nil && !errors.Is(err, context.Canceled) {
		t.Error(err)
	}
	if n, err := c.Read(make([]byte, 1)); n != 0 || !errors.Is(err, io.EOF) {
		t.Errorf("the silent connection: %d, %v, want its end", n, err)
	}

	s.conns.mu.Lock()
	defer s.conns.mu.Unlock()

	for _, k := range s.conns.all { // others end by themselves
		if k.silent {
			t.Error("a silent connection is still known")
		}
	}
}
