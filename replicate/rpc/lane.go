package rpc

import (
	"context"
	"crypto/tls"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"
	redial "google.golang.org/grpc/backoff"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/keepalive"

	"github.com/weirstor/weir/replicate/dial"
	"github.com/weirstor/weir/target/stall"
)

const (
	// Each of the two handshakes, of TCP and of TLS, gets handshakeTime and handshakeTrips round
	// trips.
	handshakeTime  = 5 * time.Second
	handshakeTrips = 3

	// closeGrace is how long a lane waits for an orderly end of its connection. gRPC would wait five
	// seconds for a socket whose buffer is full, and the hosts of a gateway that restarts or hands
	// over would wait too.
	closeGrace = 100 * time.Millisecond

	// A call waits behind the write buffer, so that of the lane for small calls is short.
	bufferBytes      = 256 << 10
	shortBufferBytes = 64 << 10

	// Pings and small calls continue while packs are stuck, so shorter reads and writes are no progress.
	moveBytesMin = 8 << 10
)

// dialer opens a connection to HOST:PORT.
type dialer func(ctx context.Context, addr string) (net.Conn, error)

// lane is one gRPC connection of a Line. gRPC opens its socket at the first call, and again after a
// failure.
type lane struct {
	laneKey
	line  *Line
	node  *prober
	dial  dialer
	cc    *grpc.ClientConn
	users int // guarded by line.mu

	conn      atomic.Pointer[laneConn] // nil while the lane is not connected
	admission admission
	moves     atomic.Uint64 // reads and writes of at least moveBytesMin
}

// DialNode returns a connection to the single node at addr, with the codec, limits and liveness
// check that all connections between gateways and providers use. Packs are sent in order, and their
// calls fail once no pack has moved on the connection for SilenceMax.
func DialNode(addr string, conf *tls.Config) (*grpc.ClientConn, error) {
	line, traffic := new(Line), new(Traffic)
	key := laneKey{addr: addr, limit: &traffic.Limit, bulk: true}
	l := &lane{laneKey: key, line: line, node: line.proberOf(addr), dial: dial.TCP}
	err := l.open(conf, l.packTransfers(traffic))
	return l.cc, err
}

// packTransfers returns the interceptor for the calls that carry packs between nodes. A node whose
// disk hangs keeps its connection alive, so these calls need a limit of their own.
func (l *lane) packTransfers(traffic *Traffic) grpc.UnaryClientInterceptor {
	return func(ctx context.Context, method string, req, reply any, cc *grpc.ClientConn, invoke grpc.UnaryInvoker, opts ...grpc.CallOption) error {
		if method != PutPackMethod && method != fetchMethod {
			return invoke(ctx, method, req, reply, cc, opts...)
		}

		ctx, timer := stall.WithLimit(ctx, SilenceMax)
		defer timer.Stop()
		timer.Watch(l.moves.Load)

		return timer.Explain(traffic.send(ctx, nil, l, messageBytes(req), reply, func() error {
			return invoke(ctx, method, req, reply, cc, opts...)
		}))
	}
}

func (l *lane) open(conf *tls.Config, interceptors ...grpc.UnaryClientInterceptor) (err error) {
	writeBuffer := bufferBytes
	if l.limit != nil && !l.bulk {
		writeBuffer = shortBufferBytes
	}

	l.cc, err = grpc.NewClient("passthrough:///"+l.addr,
		grpc.WithTransportCredentials(laneCredentials{credentials.NewTLS(conf), l}),
		grpc.WithContextDialer(l.openSocket), grpc.WithNoProxy(),
		grpc.WithUnaryInterceptor(nodeRelease("the node at "+l.addr).intercept),
		grpc.WithChainUnaryInterceptor(interceptors...),
		grpc.WithDefaultCallOptions(
			grpc.ForceCodecV2(Codec()),
			grpc.MaxCallRecvMsgSize(MaxMessageBytes),
			grpc.MaxCallSendMsgSize(MaxMessageBytes)),
		grpc.WithConnectParams(grpc.ConnectParams{
			Backoff: redial.Config{
				BaseDelay:  retryDelayMin,
				Multiplier: 1.6,
				Jitter:     0.2,
				MaxDelay:   reconnectDelayMax,
			},
			MinConnectTimeout: SilenceMax, // the handshakes have shorter limits of their own
		}),
		grpc.WithKeepaliveParams(keepalive.ClientParameters{Time: pingAfter, Timeout: pingTimeout}),
		grpc.WithInitialWindowSize(4<<20), grpc.WithInitialConnWindowSize(16<<20),
		grpc.WithWriteBufferSize(writeBuffer), grpc.WithReadBufferSize(bufferBytes),
	)
	return err
}

func (l *lane) openSocket(ctx context.Context, addr string) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(ctx, handshakeTime+handshakeTrips*l.line.RoundTrip())
	defer cancel()
	return l.dial(ctx, addr)
}

func (l *lane) noteMoved(bytes int) {
	if bytes >= moveBytesMin {
		l.moves.Add(1)
	}
}

// close ends the lane. Calls in flight fail.
func (l *lane) close() error {
	if conn := l.conn.Load(); conn != nil {
		abort := time.AfterFunc(closeGrace, func() { _ = conn.socket.Close() }) // gRPC may have closed it
		defer abort.Stop()
	}
	return l.cc.Close()
}

// roundTrip returns the smoothed round trip of a socket, up to roundTripMax.
func roundTrip(socket net.Conn) time.Duration {
	info := dial.Info(socket)
	if info == nil {
		return 0
	}
	return min(time.Duration(info.Rtt)*time.Microsecond, roundTripMax)
}

// laneCredentials wraps the TLS of a lane. It builds the layers of each new connection, which are,
// from the top: the order among lanes, the limit and the counts, TLS, and the joining of records.
type laneCredentials struct {
	credentials.TransportCredentials
	lane *lane
}

func (c laneCredentials) ClientHandshake(ctx context.Context, host string, socket net.Conn) (net.Conn, credentials.AuthInfo, error) {
	l := c.lane
	ctx, cancel := context.WithTimeout(ctx, handshakeTime+handshakeTrips*max(roundTrip(socket), l.line.RoundTrip()))
	defer cancel()

	below := &dial.Joiner{Conn: socket}
	secure, info, err := c.TransportCredentials.ClientHandshake(ctx, host, below)
	if err != nil {
		return nil, nil, dial.Explain(l.addr, err)
	}

	conn := &laneConn{
		Conn:     below.Above(secure),
		lane:     l,
		socket:   socket,
		loopback: endsHere(socket.LocalAddr(), socket.RemoteAddr()),
		ended:    make(chan struct{}),
	}
	l.conn.Store(conn)
	go conn.watch()

	if l.limit == nil {
		return conn, info, nil
	}
	return l.line.link.Wrap(conn, !l.bulk, func() bool { return l.own && l.limit.limited() }), info, nil
}

func (c laneCredentials) Clone() credentials.TransportCredentials {
	return laneCredentials{c.TransportCredentials.Clone(), c.lane}
}

// laneConn is the connection of a lane above TLS. It applies the limit, and counts the bytes.
type laneConn struct {
	net.Conn
	lane     *lane
	socket   net.Conn // below TLS
	loopback bool     // the socket's other end is on this computer

	quiet   atomic.Int64 // a time.Duration: how long the connection has made no progress
	closing sync.Once
	ended   chan struct{} // closed by Close
}

func (c *laneConn) Close() error {
	c.lane.conn.CompareAndSwap(c, nil)
	c.closing.Do(func() { close(c.ended) })
	return c.Conn.Close()
}

func (c *laneConn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	if n == 0 {
		return 0, err
	}

	c.lane.node.noteHeard()
	c.lane.noteMoved(n)
	if c.lane.limit != nil {
		c.lane.line.received.Add(uint64(n))
		c.lane.admission.noteRead(n)
	}
	return n, err
}

func (c *laneConn) Write(p []byte) (done int, _ error) {
	limit := c.lane.limit
	if limit == nil {
		return c.Conn.Write(p)
	}

	for done < len(p) {
		part := p[done:]
		if limit.limited() {
			part = part[:min(len(part), limitSlice)]
			if !limit.wait(len(part), c.ended) {
				return done, net.ErrClosed
			}
		}

		// The bytes are counted first, because the reply can end their call before Write returns.
		c.lane.admission.noteWritten(len(part), time.Now())
		n, err := c.Conn.Write(part)
		c.lane.noteMoved(n)
		done += n
		if err != nil {
			return done, err
		}
	}

	return done, nil
}
