package frontend

import (
	"net"
	"slices"
	"syscall"
	"testing"
)

// The kernel names the client's socket, and never a closed one, which it reports as root's.
func TestConnectedSocket(t *testing.T) {
	server, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer server.Close()

	client, err := net.Dial("tcp", server.Addr().String())
	if err != nil {
		t.Fatal(err)
	}

	from, to := client.LocalAddr().(*net.TCPAddr).AddrPort(), server.Addr().(*net.TCPAddr).AddrPort()
	if got, found := connectedSocket(from, to); !found || !slices.Contains(socketsAt(from), got) {
		t.Errorf("found %v: %+v, want one of %+v", found, got, socketsAt(from))
	}
	if got, found := connectedSocket(to, to); found {
		t.Errorf("the listener counts as a connection: %+v", got)
	}

	if err := client.Close(); err != nil || privileged(client.LocalAddr(), server.Addr()) {
		t.Errorf("a closed socket is privileged: %v", err)
	}
}

// A client is found although another connection has the same local address, which Linux allows for
// different servers.
func TestClientSocketWithASharedPort(t *testing.T) {
	dialer := net.Dialer{Control: func(_, _ string, c syscall.RawConn) error {
		return c.Control(func(fd uintptr) { _ = syscall.SetsockoptInt(int(fd), syscall.SOL_SOCKET, syscall.SO_REUSEADDR, 1) })
	}}

	dialer.LocalAddr = &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)}

	connect := func() (net.Listener, net.Conn) {
		server, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = server.Close() })
		client, err := dialer.Dial("tcp", server.Addr().String())
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = client.Close() })
		return server, client
	}

	// This process never accepts the first connection, so its server's socket does not count as
	// this process's.
	_, other := connect()
	dialer.LocalAddr = other.LocalAddr()
	server, client := connect()
	accepted, err := server.Accept()
	if err != nil {
		t.Fatal(err)
	}
	defer accepted.Close()

	got, found := clientSocket(client.LocalAddr().(*net.TCPAddr).AddrPort())
	if !found || got.remote.String() != server.Addr().String() {
		t.Errorf("found %v, a socket to %v; want the one to %v", found, got.remote, server.Addr())
	}
}
