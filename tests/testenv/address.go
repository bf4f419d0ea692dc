package testenv

import (
	"fmt"
	"math/rand/v2"
	"net"
	"syscall"
	"testing"
)

// Reserved ports lie above Weir's default ports and below Linux's ephemeral range. An ephemeral
// port could be given to another process while a test restarts its server.
const (
	firstPort = 12000
	portCount = 20000
)

// ReserveAddress returns a loopback address at which nothing listens. No other caller, in this or
// any other process, gets the same address until this process exits, so a server can stop and
// listen there again.
func ReserveAddress() (addr string, err error) {
	for range 100 {
		port := firstPort + rand.IntN(portCount)
		if err = lockPort(port); err != nil {
			continue
		}
		addr = fmt.Sprintf("127.0.0.1:%d", port)
		var l net.Listener
		if l, err = net.Listen("tcp", addr); err == nil {
			return addr, l.Close()
		}
	}

	return "", fmt.Errorf("no free port: %w", err)
}

// Address is ReserveAddress for tests.
func Address(t testing.TB) string {
	t.Helper()
	addr, err := ReserveAddress()
	if err != nil {
		t.Fatal(err)
	}
	return addr
}

// lockPort binds an abstract Unix socket that is named after the port, and leaves it open. The name
// has the same scope as the port, the network namespace, and the kernel releases it when the
// process exits.
func lockPort(port int) error {
	fd, err := syscall.Socket(syscall.AF_UNIX, syscall.SOCK_STREAM|syscall.SOCK_CLOEXEC, 0)
	if err != nil {
		return err
	}
	if err = syscall.Bind(fd, &syscall.SockaddrUnix{Name: fmt.Sprintf("@weir-test-port-%d", port)}); err != nil {
		_ = syscall.Close(fd)
	}
	return err
}
