package main

import (
	"io"
	"net"
	"sync"
)

// forwarder passes a client's bytes to the server, until either has disconnected.
type forwarder func(to io.Writer, from io.Reader) error

// startRelay connects the first client of l to the server at addr. The client's bytes pass through
// forward, and the replies are unchanged. An error closes both connections, so the client reports
// it. stop waits until one of the two has disconnected.
func startRelay(l net.Listener, addr string, forward forwarder) (stop func()) {
	var running sync.WaitGroup
	running.Go(func() {
		client, err := l.Accept()
		if err != nil {
			return
		}
		defer client.Close()

		server, err := net.Dial("tcp", addr)
		if err != nil {
			return
		}
		defer server.Close()

		running.Go(func() {
			defer client.Close()
			_, _ = io.Copy(client, server)
		})

		_ = forward(server, client)
	})

	return func() {
		_ = l.Close()
		running.Wait()
	}
}
