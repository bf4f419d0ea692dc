package port

import (
	"errors"
	"net"
	"os"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/weirstor/weir/raftstore/port/porttest"
)

// Clients that connect and send nothing do not lock nodes out, and are evicted one by one.
func TestSilentStrangers(t *testing.T) {
	ca := porttest.NewCA(t)
	own, other := testStream(t, ca, "n1"), testStream(t, ca, "n2")
	addr := own.Addr().String()
	var silent []net.Conn
	for range handshakesAtOnce {
		c, err := net.Dial("tcp", addr)
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
		silent = append(silent, c)
	}

	served := make(chan error, 1)
	go func() {
		c, err := own.Accept()
		if err == nil {
			err = c.Close()
		}
		served <- err
	}()

	c, err := other.Dial(raft.ServerAddress(addr), time.Minute)
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()

	if err := <-served; err != nil {
		t.Fatal(err)
	}

	last := silent[len(silent)-1]
	if err := last.SetReadDeadline(time.Now().Add(100 * time.Millisecond)); err != nil {
		t.Fatal(err)
	}
	if _, err := last.Read(make([]byte, 1)); !errors.Is(err, os.ErrDeadlineExceeded) {
		t.Errorf("the node had to wait until the silent ones had timed out: %v", err)
	}
	if n, err := silent[0].Read(make([]byte, 1)); err == nil {
		t.Errorf("the oldest silent connection is still open: read %d bytes", n)
	}
}
