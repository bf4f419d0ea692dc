package harness

import (
	"context"
	"fmt"
	"net"
	"os"
	"runtime"

	"golang.org/x/sys/unix"
)

// Listen opens a listener for this process in the named machine's network namespace. addr is
// IP:PORT.
func (n *Network) Listen(name, addr string) (l net.Listener, err error) {
	inside := n.inside(name, func() { l, err = net.Listen("tcp4", addr) })
	if inside != nil {
		return nil, inside
	}
	return l, err
}

// Dial opens a connection for this process from the named machine's network namespace. addr is
// IP:PORT.
func (n *Network) Dial(ctx context.Context, name, addr string) (c net.Conn, err error) {
	inside := n.inside(name, func() { c, err = (&net.Dialer{}).DialContext(ctx, "tcp4", addr) })
	if inside != nil {
		return nil, inside
	}
	return c, err
}

// inside calls do on a thread in the named machine's network namespace (setns(2)). Sockets stay in
// the namespace in which they were created. If the thread cannot switch back, it stays locked and
// exits with its goroutine.
func (n *Network) inside(name string, do func()) error {
	ended := make(chan error, 1)
	go func() {
		runtime.LockOSThread()
		home, err := os.Open("/proc/thread-self/ns/net")
		if err != nil {
			runtime.UnlockOSThread()
			ended <- err
			return
		}
		defer func() { _ = home.Close() }()

		err = enter("/run/netns/" + n.namespace(name))
		if err == nil {
			do()
		}
		if unix.Setns(int(home.Fd()), unix.CLONE_NEWNET) == nil {
			runtime.UnlockOSThread()
		}

		ended <- err
	}()

	return <-ended
}

func enter(path string) error {
	ns, err := os.Open(path)
	if err != nil {
		return err
	}
	defer func() { _ = ns.Close() }()
	if err := unix.Setns(int(ns.Fd()), unix.CLONE_NEWNET); err != nil {
		return fmt.Errorf("enter %s: %w", path, err)
	}
	return nil
}
