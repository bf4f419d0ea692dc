package harness

import (
	"bytes"
	"context"
	"io"
	"math/rand/v2"
	"net"
	"sync"
	"time"
)

// Trouble describes the faults that a Proxy injects into connections. The zero value injects none.
type Trouble struct {
	From func(host string) bool // selects the affected connections by client address; nil selects all

	Delay, Jitter time.Duration // data is delayed by Delay plus up to Jitter in both directions, and stays in order
	OneWay        bool          // only the data to the server is delayed

	StallTo   bool // nothing passes to the server
	StallFrom bool // nothing passes from the server

	// HalfOpen resets existing connections on the client's side without notifying the server. New
	// connections are accepted but carry no data. When the fault ends, all these connections are
	// reset on both sides.
	HalfOpen bool
}

func (t *Trouble) hits(host string) bool { return t.From == nil || t.From(host) }

// Suffered counts the faults that a Proxy has injected.
type Suffered struct {
	Delayed    int // pieces of data that were delayed
	Stalled    int // pieces of data that waited in a stalled direction
	HalfOpened int // connections that were made half-open
}

// Sum returns the total number of faults.
func (s Suffered) Sum() int { return s.Delayed + s.Stalled + s.HalfOpened }

// Proxy forwards TCP connections to one server and can inject faults into them. Its methods are
// safe for concurrent use.
type Proxy struct {
	listener net.Listener
	dial     func(ctx context.Context) (net.Conn, error)
	ctx      context.Context
	cancel   context.CancelFunc
	wg       sync.WaitGroup

	mu struct {
		sync.Mutex
		trouble  Trouble
		changed  chan struct{} // closed when trouble changes
		suffered Suffered
		conns    map[*relay]struct{}
	}
}

// NewProxy forwards each connection accepted on l to a new connection from dial. The Proxy owns the
// listener.
func NewProxy(l net.Listener, dial func(ctx context.Context) (net.Conn, error)) *Proxy {
	p := &Proxy{listener: l, dial: dial}
	p.ctx, p.cancel = context.WithCancel(context.Background())
	p.mu.changed, p.mu.conns = make(chan struct{}), make(map[*relay]struct{})
	p.wg.Go(p.accept)
	return p
}

// Addr returns the proxy's listening address.
func (p *Proxy) Addr() string { return p.listener.Addr().String() }

// Set replaces the current faults with t, for both existing and new connections.
func (p *Proxy) Set(t Trouble) {
	p.mu.Lock()
	defer p.mu.Unlock()

	p.mu.trouble = t
	close(p.mu.changed)
	p.mu.changed = make(chan struct{})

	for r := range p.mu.conns {
		switch hit := t.HalfOpen && t.hits(r.host); {
		case hit && !r.half:
			p.mu.suffered.HalfOpened++
			r.half = true
			cutOff(r.client)
		case !hit && r.half:
			r.release()
		}
	}
}

// Suffered returns the counts of faults injected since the proxy was created.
func (p *Proxy) Suffered() Suffered {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.mu.suffered
}

// Close resets all connections and waits for the proxy's goroutines to exit.
func (p *Proxy) Close() error {
	err := p.listener.Close()
	p.cancel()
	p.mu.Lock()
	for r := range p.mu.conns {
		r.release()
	}
	p.mu.Unlock()
	p.wg.Wait()
	return err
}

func (p *Proxy) accept() {
	for {
		client, err := p.listener.Accept()
		if err != nil {
			return
		}
		p.wg.Go(func() { p.serve(client) })
	}
}

func (p *Proxy) serve(client net.Conn) {
	server, err := p.dial(p.ctx)
	if err != nil {
		cutOff(client)
		return
	}

	host, _, _ := net.SplitHostPort(client.RemoteAddr().String()) // a TCP address always has a host and a port
	r := &relay{proxy: p, host: host, client: client, server: server, released: make(chan struct{})}
	p.mu.Lock()
	p.mu.conns[r] = struct{}{}
	if r.half = p.mu.trouble.HalfOpen && p.mu.trouble.hits(host); r.half {
		p.mu.suffered.HalfOpened++
	}
	if p.ctx.Err() != nil { // Close may have run before r was registered
		r.release()
	}
	p.mu.Unlock()

	r.run()
	p.mu.Lock()
	delete(p.mu.conns, r)
	p.mu.Unlock()
}

// relay is one connection that passes through a Proxy.
type relay struct {
	proxy          *Proxy
	host           string // the client's IP address
	client, server net.Conn
	once           sync.Once
	released       chan struct{} // closed when both sides are reset, even if the connection is half-open

	half bool // the connection is half-open; guarded by proxy.mu
}

func (r *relay) release() {
	r.once.Do(func() { close(r.released) })
	cutOff(r.client)
	cutOff(r.server)
}

func (r *relay) isHalf() bool {
	r.proxy.mu.Lock()
	defer r.proxy.mu.Unlock()
	return r.half
}

// piece is the data from one read, with the earliest time at which it may be forwarded.
type piece struct {
	b   []byte
	due time.Time
}

const (
	pieceBytes = 64 << 10
	piecesHeld = 64 // queue length for each direction of a connection
)

// run returns when both directions have ended.
func (r *relay) run() {
	var wg sync.WaitGroup
	wg.Go(func() { r.carry(r.server, r.client, true) })
	wg.Go(func() { r.carry(r.client, r.server, false) })
	wg.Wait()
	_ = r.client.Close() // no reset, because the last data may still be in flight
	_ = r.server.Close()
}

// carry forwards one direction of the connection until it ends. It forwards EOF as EOF and an error
// as a reset. On a half-open connection, it first waits for the release.
func (r *relay) carry(to, from net.Conn, toServer bool) {
	pieces, over := make(chan piece, piecesHeld), make(chan struct{})
	go func() {
		defer close(over)
		for p := range pieces {
			if !r.pass(p.due, toServer) {
				return
			}
			if _, err := to.Write(p.b); err != nil {
				return
			}
		}
	}()

	err := r.listen(from, toServer, pieces, over)
	close(pieces)
	<-over

	if r.isHalf() {
		<-r.released
	}

	if t, ok := to.(*net.TCPConn); ok && err == io.EOF {
		_ = t.CloseWrite()
		return
	}

	cutOff(to)
	cutOff(from)
}

// listen queues the data read from one side, until a read fails or over is closed.
func (r *relay) listen(from net.Conn, toServer bool, pieces chan<- piece, over <-chan struct{}) error {
	b := make([]byte, pieceBytes)
	var last time.Time
	for {
		n, err := from.Read(b)
		if n > 0 {
			last = r.dueAfter(last, toServer)
			select {
			case pieces <- piece{bytes.Clone(b[:n]), last}:
			case <-over:
				return net.ErrClosed
			}
		}

		if err != nil {
			return err
		}
	}
}

// dueAfter returns the time at which a piece that was just read may be forwarded. The time is never
// before last, so that pieces stay in order.
func (r *relay) dueAfter(last time.Time, toServer bool) time.Time {
	p := r.proxy
	p.mu.Lock()
	defer p.mu.Unlock()

	due := time.Now()
	if t := &p.mu.trouble; t.Delay+t.Jitter > 0 && t.hits(r.host) && (toServer || !t.OneWay) {
		p.mu.suffered.Delayed++
		due = due.Add(t.Delay)
		if t.Jitter > 0 {
			due = due.Add(rand.N(t.Jitter))
		}
	}

	if due.Before(last) {
		return last
	}
	return due
}

// pass waits until a piece may be forwarded. It returns false if the connection is reset first.
func (r *relay) pass(due time.Time, toServer bool) bool {
	for told := false; ; {
		stalled, late, changed := r.obstacles(toServer, &told)
		wait := time.Until(due)
		if !stalled && (!late || wait <= 0) {
			return true
		}

		var arrives <-chan time.Time
		if !stalled {
			arrives = time.After(wait)
		}

		select {
		case <-arrives:
		case <-changed:
		case <-r.released:
			return false
		}
	}
}

// obstacles reports whether a direction is stalled or delayed. It uses told to count a piece's
// stall only once. changed is closed when the faults change.
func (r *relay) obstacles(toServer bool, told *bool) (stalled, late bool, changed <-chan struct{}) {
	p := r.proxy
	p.mu.Lock()
	defer p.mu.Unlock()

	t := &p.mu.trouble
	if !t.hits(r.host) && !r.half {
		return false, false, p.mu.changed
	}

	if toServer && t.StallTo || !toServer && t.StallFrom {
		stalled = true
		if !*told {
			*told = true
			p.mu.suffered.Stalled++
		}
	}

	return stalled || r.half, t.Delay+t.Jitter > 0, p.mu.changed
}

// cutOff closes a connection with a reset.
func cutOff(c net.Conn) {
	if t, ok := c.(*net.TCPConn); ok {
		_ = t.SetLinger(0)
	}
	_ = c.Close()
}
