package operator

import (
	"context"
	"crypto/tls"
	"io"
	"net"
	"net/http/httptrace"
	"sync"
	"time"
)

// handlerLimit is how long a daemon gets to finish an interrupted request. A request that continues
// longer, for example at a full quota, counts as an operation in the background.
const handlerLimit = 10 * time.Second

// requests keeps a second descriptor of each connection that commands use. A daemon may still carry
// out a request after its client has given up, and the model must not look at the state before that
// has happened.
type requests struct {
	mu    sync.Mutex
	conns []*net.TCPConn
}

// track returns a context whose HTTP requests r knows about.
func (r *requests) track(ctx context.Context) context.Context {
	return httptrace.WithClientTrace(ctx, &httptrace.ClientTrace{GotConn: func(got httptrace.GotConnInfo) {
		if secure, ok := got.Conn.(*tls.Conn); ok { // a daemon in another network namespace
			got.Conn = secure.NetConn()
		}
		file, err := got.Conn.(*net.TCPConn).File()
		if err != nil { // the connection has already ended
			return
		}
		defer file.Close()
		if conn, err := net.FileConn(file); err == nil {
			r.mu.Lock()
			defer r.mu.Unlock()
			r.conns = append(r.conns, conn.(*net.TCPConn))
		}
	}})
}

// interrupt tells the daemons that the clients have gone, and waits until they close the
// connections, which they do when the handlers have returned. The commands must have ended.
func (r *requests) interrupt() {
	deadline := time.Now().Add(handlerLimit)
	for _, conn := range r.conns {
		_ = conn.CloseWrite() // fails only if the connection has ended
	}
	for _, conn := range r.conns {
		_ = conn.SetReadDeadline(deadline)
		_, _ = io.Copy(io.Discard, conn)
	}
}

func (r *requests) close() {
	for _, conn := range r.conns {
		conn.Close()
	}
}
