package dial

import (
	"bytes"
	"crypto/tls"
	"io"
	"net"
	"net/http/httptest"
	"sync/atomic"
	"testing"

	"github.com/weirstor/weir/tests/testenv"
)

type countedWrites struct {
	net.Conn
	calls atomic.Int64
}

func (c *countedWrites) Write(p []byte) (int, error) {
	c.calls.Add(1)
	return c.Conn.Write(p)
}

// joinedPair returns both ends of a TLS connection, and the connection below the client's Joiner.
func joinedPair(t *testing.T) (client, server net.Conn, raw *countedWrites) {
	web := httptest.NewTLSServer(nil) // for its certificate
	web.Close()
	a, b := net.Pipe()
	t.Cleanup(func() { _, _ = a.Close(), b.Close() })

	raw = &countedWrites{Conn: a}
	j := &Joiner{Conn: raw}
	c, s := tls.Client(j, &tls.Config{InsecureSkipVerify: true}), tls.Server(b, web.TLS)
	done := make(chan error)
	go func() { done <- s.Handshake() }()

	if err, serverErr := c.Handshake(), <-done; err != nil || serverErr != nil {
		t.Fatal(err, serverErr)
	}

	raw.calls.Store(0)
	return j.Above(c), s, raw
}

func TestJoinerMakesOneCallForEachWrite(t *testing.T) {
	client, server, raw := joinedPair(t)
	want := bytes.Repeat([]byte("0123456789"), 30_000)
	done := make(chan error)
	go func() {
		_, err := client.Write(want[:100])
		if err == nil {
			_, err = client.Write(want[100:])
		}
		done <- err
	}()

	got := make([]byte, len(want))
	if _, err := io.ReadFull(server, got); err != nil || <-done != nil || !bytes.Equal(got, want) || raw.calls.Load() != 2 {
		t.Errorf("%d calls, equal: %v, %v", raw.calls.Load(), bytes.Equal(got, want), err)
	}
}

func TestCloseInterruptsJoinedWrite(t *testing.T) {
	client, _, raw := joinedPair(t)
	done := make(chan error)
	go func() {
		_, err := client.Write(make([]byte, 100_000))
		done <- err
	}()
	testenv.Until(t, "the write blocks", func() bool { return raw.calls.Load() > 0 })
	if err := client.Close(); err != nil || <-done == nil {
		t.Errorf("Close: %v, or the write has succeeded", err)
	}
}
