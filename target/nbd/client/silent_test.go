package client

import (
	"context"
	"encoding/binary"
	"errors"
	"io"
	"net"
	"sync"
	"testing"
)

// piped returns a client whose requests the test answers itself.
func piped() (*Client, net.Conn) {
	conn, server := net.Pipe()
	c := &Client{conn: conn, joined: make(chan struct{}), hasAllocation: true}
	c.mu.pending = map[uint64]*call{}
	go c.receive()
	return c, server
}

// A request's length has 32 bits, so longer ranges are split into parts that cover the whole range.
func TestLongRanges(t *testing.T) {
	c, server := piped()
	asked := make(chan [2]int64, 16) // offset and length of requests
	var wg sync.WaitGroup
	wg.Go(func() {
		for b := make([]byte, 28); ; {
			if _, err := io.ReadFull(server, b); err != nil {
				return
			}
			asked <- [2]int64{int64(binary.BigEndian.Uint64(b[16:])), int64(binary.BigEndian.Uint32(b[24:]))}
			answer := binary.BigEndian.AppendUint32(nil, magicSimple)
			answer = append(binary.BigEndian.AppendUint32(answer, 0), b[8:16]...)
			if _, err := server.Write(answer); err != nil {
				return
			}
		}
	})

	for _, n := range []int64{512, rangeMax, 4 << 30, 8<<30 + 512} {
		for name, f := range map[string]func() error{
			"trim":   func() error { return c.Trim(4096, n, false) },
			"zeroes": func() error { return c.WriteZeroes(4096, n, true, false) },
		} {
			if err := f(); err != nil {
				t.Fatalf("%s of %d: %v", name, n, err)
			}

			at := int64(4096)
			for len(asked) > 0 {
				r := <-asked
				if r[0] != at {
					t.Fatalf("%s of %d: request at %d, want %d", name, n, r[0], at)
				}
				at += r[1]
			}

			if at != 4096+n {
				t.Errorf("%s of %d: %d bytes were asked for", name, n, at-4096)
			}
		}
	}

	if err := c.Trim(0, -512, false); !errors.Is(err, ErrTooLong) {
		t.Errorf("trim of less than nothing: %v", err)
	}

	_ = c.Close()
	wg.Wait()
}

// silent accepts connections, sends greeting, and then only reads.
func silent(t *testing.T, greeting []byte) string {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}

	var wg sync.WaitGroup
	wg.Go(func() {
		for {
			conn, err := l.Accept()
			if err != nil {
				return
			}
			wg.Go(func() {
				defer conn.Close()
				_, _ = conn.Write(greeting)
				_, _ = io.Copy(io.Discard, conn)
			})
		}
	})

	t.Cleanup(func() {
		_ = l.Close()
		wg.Wait()
	})
	return l.Addr().String()
}

// A client can be cancelled or closed while its server never responds, both during and after the
// handshake.
func TestSilentServer(t *testing.T) {
	for _, greeting := range []string{"", "NBDMAGICIHAVEOPT\x00\x03"} {
		ctx, cancel := context.WithCancel(context.Background())
		addr := silent(t, []byte(greeting))
		done := make(chan error, 1)
		go func() {
			_, err := Open(ctx, Place{Network: "tcp", Address: addr, Export: "v"})
			done <- err
		}()
		cancel()
		if err := <-done; err == nil {
			t.Error("a server that says nothing was opened")
		}
	}

	c, server := piped()
	taken := make(chan struct{})
	go func() {
		defer close(taken)
		for range 3 {
			_, _ = io.ReadFull(server, make([]byte, 28))
			taken <- struct{}{}
		}
		_, _ = io.Copy(io.Discard, server)
	}()

	failed := make(chan error, 3)
	go func() { failed <- c.ReadAt(make([]byte, 512), 0) }()
	go func() { failed <- c.Flush() }()
	go func() { failed <- c.Trim(0, 512, false) }()

	for range 3 {
		<-taken
	}

	if err := c.Close(); err != nil {
		t.Error(err)
	}

	for range 3 {
		if err := <-failed; !errors.Is(err, ErrDisconnected) {
			t.Errorf("request that was never answered: %v", err)
		}
	}

	<-taken
}
