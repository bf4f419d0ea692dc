package vm

import (
	"context"
	"io"
	"net"
	"os"
	"sync"

	"golang.org/x/sys/unix"
)

// relay connects each client of listener to the Unix socket at server, until ctx ends. It returns
// when all connections are closed. It drops a new client if checkServer fails.
//
// It reads the server's replies even if the client does not. QEMU waits for replies that are in
// flight whenever it changes the disk's graph or resets the device, and the guest would wait with
// it. The client's requests in flight bound the memory.
func relay(ctx context.Context, listener net.Listener, server string, checkServer func() error) {
	var running sync.WaitGroup
	defer running.Wait()

	context.AfterFunc(ctx, func() { listener.Close() })

	for {
		client, err := listener.Accept()
		if err != nil {
			return
		}
		running.Go(func() {
			defer client.Close()
			defer context.AfterFunc(ctx, func() { client.Close() })()
			if qemu, err := forwardHandshake(client, server, checkServer); err == nil {
				relayConnection(ctx, client, qemu)
			}
		})
	}
}

// handshakeMax is more than the length of a client's handshake.
const handshakeMax = 16 << 10

// forwardHandshake waits for the client's pipelined handshake, and only then connects to the server
// and sends it. QEMU deadlocks if its NBD server is stopped while it waits for a client's next
// option, and libvirt stops that server whenever another program aborts the backup job. checkServer
// detects an abort that is already under way.
func forwardHandshake(client net.Conn, server string, checkServer func() error) (net.Conn, error) {
	handshake := make([]byte, handshakeMax)
	n, err := client.Read(handshake)
	if err == nil {
		err = checkServer()
	}
	if err != nil {
		return nil, err
	}

	// The net package would register the socket with its poller between the two calls, while QEMU
	// is already waiting.
	fd, err := unix.Socket(unix.AF_UNIX, unix.SOCK_STREAM|unix.SOCK_NONBLOCK|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return nil, err
	}

	socket := os.NewFile(uintptr(fd), server)
	defer socket.Close()

	if err := unix.Connect(fd, &unix.SockaddrUnix{Name: server}); err != nil {
		return nil, err
	}
	if _, err := unix.Write(fd, handshake[:n]); err != nil {
		return nil, err
	}
	return net.FileConn(socket)
}

func relayConnection(ctx context.Context, client, server net.Conn) {
	ctx, end := context.WithCancel(ctx)
	replies := backlog{filled: make(chan struct{}, 1)}
	var running sync.WaitGroup
	for _, direction := range []func(){
		func() { _, _ = io.Copy(server, client) },
		func() { replies.fillFrom(server) },
		func() { replies.drainTo(ctx, client) },
	} {
		running.Go(func() {
			defer end()
			direction()
		})
	}

	<-ctx.Done()
	end()
	client.Close()
	server.Close()
	running.Wait()
}

// backlog is a queue whose producer never waits. It passes on the buffers into which it has read,
// without copying them.
type backlog struct {
	filled  chan struct{}
	buffers sync.Pool // of *relayBuffer

	mu      sync.Mutex
	pending net.Buffers
	full    []*relayBuffer // can be reused once pending is written
}

type relayBuffer [256 << 10]byte

// fillFrom queues everything from r, until r fails.
func (b *backlog) fillFrom(r io.Reader) {
	for {
		buf, ok := b.buffers.Get().(*relayBuffer)
		if !ok {
			buf = new(relayBuffer)
		}

		for free := buf[:]; len(free) > 0; {
			n, err := r.Read(free)
			if err != nil {
				return
			}

			b.mu.Lock()
			if b.pending, free = append(b.pending, free[:n]), free[n:]; len(free) == 0 {
				b.full = append(b.full, buf)
			}
			b.mu.Unlock()

			select {
			case b.filled <- struct{}{}:
			default:
			}
		}
	}
}

// drainTo passes everything on to w, until ctx ends or w fails.
func (b *backlog) drainTo(ctx context.Context, w io.Writer) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-b.filled:
		}

		b.mu.Lock()
		taken, full := b.pending, b.full
		b.pending, b.full = nil, nil
		b.mu.Unlock()

		if _, err := taken.WriteTo(w); err != nil {
			return
		}

		for _, buf := range full {
			b.buffers.Put(buf)
		}
	}
}
