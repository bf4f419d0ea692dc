package harness

import (
	"bytes"
	"context"
	"io"
	"math/rand/v2"
	"net"
	"testing"
	"time"

	"go.uber.org/goleak"

	"github.com/weirstor/weir/tests/testenv"
)

// echoThrough starts an echo server behind a proxy, and returns the proxy and a function that
// connects to it.
func echoThrough(t *testing.T) (p *Proxy, dial func() *net.TCPConn) {
	t.Helper()
	t.Cleanup(func() { goleak.VerifyNone(t) })
	server, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}

	done := make(chan struct{})
	go func() {
		defer close(done)
		for {
			c, err := server.Accept()
			if err != nil {
				return
			}
			go func() {
				defer func() { _ = c.Close() }()
				_, _ = io.Copy(c, c)
			}()
		}
	}()

	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}

	p = NewProxy(l, func(ctx context.Context) (net.Conn, error) {
		return (&net.Dialer{}).DialContext(ctx, "tcp", server.Addr().String())
	})

	t.Cleanup(func() {
		if err := p.Close(); err != nil {
			t.Error(err)
		}
		_ = server.Close()
		<-done
	})

	return p, func() *net.TCPConn {
		c, err := net.Dial("tcp", p.Addr())
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = c.Close() })
		if err := c.SetDeadline(time.Now().Add(time.Minute)); err != nil {
			t.Fatal(err)
		}
		return c.(*net.TCPConn)
	}
}

func say(t *testing.T, c net.Conn, what string) {
	t.Helper()
	if _, err := c.Write([]byte(what)); err != nil {
		t.Fatal(err)
	}
}

func hear(t *testing.T, c net.Conn, want string) {
	t.Helper()
	got := make([]byte, len(want))
	if _, err := io.ReadFull(c, got); err != nil || string(got) != want {
		t.Fatalf("%q, %v, want %q", got, err, want)
	}
}

// Delayed data arrives complete and in order, followed by EOF.
func TestProxyDelays(t *testing.T) {
	p, dial := echoThrough(t)
	p.Set(Trouble{Delay: time.Millisecond, Jitter: 10 * time.Millisecond})
	c := dial()

	want := make([]byte, 1<<20)
	for i := range want {
		want[i] = byte(rand.Uint32())
	}

	go func() {
		_, _ = c.Write(want)
		_ = c.CloseWrite()
	}()

	got, err := io.ReadAll(c)
	if err != nil || !bytes.Equal(got, want) {
		t.Errorf("%d bytes of %d, %v", len(got), len(want), err)
	}
	if p.Suffered().Delayed == 0 {
		t.Error("nothing was late")
	}
}

func TestProxyStalls(t *testing.T) {
	for name, trouble := range map[string]Trouble{"to": {StallTo: true}, "from": {StallFrom: true}} {
		t.Run(name, func(t *testing.T) {
			p, dial := echoThrough(t)
			c := dial()
			say(t, c, "before")
			hear(t, c, "before")
			p.Set(trouble)
			say(t, c, "stalled")
			testenv.Until(t, "a connection stalls", func() bool { return p.Suffered().Stalled > 0 })
			p.Set(Trouble{})
			hear(t, c, "stalled")
		})
	}
}

// Trouble affects only the connections that From selects.
func TestProxyTroublesSome(t *testing.T) {
	p, dial := echoThrough(t)
	c := dial()
	p.Set(Trouble{StallTo: true, HalfOpen: true, From: func(host string) bool { return host != "127.0.0.1" }})
	say(t, c, "passes")
	hear(t, c, "passes")
	if s := p.Suffered(); s.Sum() != 0 {
		t.Errorf("%+v", s)
	}
}

// With HalfOpen, an existing client sees a reset and a new connection gets no response. When the
// trouble ends, both are reset.
func TestProxyHalfOpens(t *testing.T) {
	p, dial := echoThrough(t)
	old := dial()
	say(t, old, "before")
	hear(t, old, "before")
	p.Set(Trouble{HalfOpen: true})

	if n, err := old.Read(make([]byte, 1)); err == nil || err == io.EOF {
		t.Errorf("read %d, %v, want a reset", n, err)
	}

	later := dial()
	say(t, later, "anybody?")
	testenv.Until(t, "both connections are half open", func() bool { return p.Suffered().HalfOpened >= 2 })
	p.Set(Trouble{})

	if n, err := later.Read(make([]byte, 1)); err == nil {
		t.Errorf("read %d, want a reset", n)
	}

	c := dial()
	say(t, c, "again")
	hear(t, c, "again")
}
