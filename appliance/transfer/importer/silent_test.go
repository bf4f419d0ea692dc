package importer

import (
	"errors"
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/weirstor/weir/target"
	"github.com/weirstor/weir/target/memory"
	"github.com/weirstor/weir/target/nbd"
	"github.com/weirstor/weir/target/nbd/client"
)

// only serves one device under every name.
type only struct{ d target.Device }

func (o only) Export(name string) (target.Device, nbd.ExportInfo, error) {
	return o.d, nbd.ExportInfo{Name: name}, nil
}

func (o only) List() []nbd.ExportInfo { return nil }

// muted is a proxy that forwards requests, but no responses while it is silent. Its connections
// stay open until the test ends.
type muted struct {
	addr   string
	to     string
	silent atomic.Bool
	all    sync.WaitGroup
	conns  chan net.Conn
}

func newMuted(t *testing.T, to string) *muted {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}

	m := &muted{addr: l.Addr().String(), to: to, conns: make(chan net.Conn, 1000)}
	m.all.Go(func() {
		for {
			c, err := l.Accept()
			if err != nil {
				return
			}
			m.all.Go(func() { m.pass(c) })
		}
	})

	t.Cleanup(func() {
		_ = l.Close()
		for {
			select {
			case c := <-m.conns:
				_ = c.Close()
				continue
			default:
			}
			break
		}
		m.all.Wait()
	})
	return m
}

func (m *muted) pass(near net.Conn) {
	m.conns <- near
	far, err := net.Dial("tcp", m.to)
	if err != nil {
		_ = near.Close()
		return
	}

	m.all.Go(func() {
		m.copy(far, near, func() bool { return true })
		_ = far.Close()
	})

	m.copy(near, far, func() bool { return !m.silent.Load() })
	if !m.silent.Load() {
		_ = near.Close()
	}
}

func (m *muted) copy(to, from net.Conn, speaks func() bool) {
	b := make([]byte, 64<<10)
	for {
		n, err := from.Read(b)
		if n > 0 && speaks() {
			_, _ = to.Write(b[:n])
		}
		if err != nil {
			return
		}
	}
}

// TestSilentServer uses a server that stops responding on an open connection, during the handshake
// or later. The importer gives up on it, but not on a server that responds again.
func TestSilentServer(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}

	server := nbd.NewServer(only{memory.New(1<<20, 512)}, nbd.Options{})
	served := make(chan struct{})
	go func() {
		defer close(served)
		_ = server.Serve(l)
	}()

	t.Cleanup(func() {
		_ = server.Close()
		<-served
	})

	m := newMuted(t, l.Addr().String())
	place := client.Place{Network: "tcp", Address: m.addr, Export: "v"}
	m.silent.Store(true)

	if _, err := openPlace(t.Context(), place, 200*time.Millisecond); !errors.Is(err, ErrSource) || !strings.Contains(err.Error(), "no answer for") {
		t.Errorf("a server that does not greet: %v", err)
	}

	m.silent.Store(false)
	s, err := openPlace(t.Context(), place, 30*time.Second)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = s.Close() }()

	p := make([]byte, 4096)
	if err := s.ReadAt(p, 0); err != nil {
		t.Fatal(err)
	}

	s.(*nbdSource).patience = 200 * time.Millisecond
	m.silent.Store(true)
	if err := s.ReadAt(p, 0); !errors.Is(err, ErrUnresponsive) {
		t.Errorf("a server that says nothing more: %v", err)
	}

	s.(*nbdSource).patience = 30 * time.Second
	m.silent.Store(false)
	if err := s.ReadAt(p, 0); err != nil {
		t.Errorf("a server that speaks again: %v", err)
	}
}
