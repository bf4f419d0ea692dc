package rpc

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"slices"
	"sync"
	"time"

	"google.golang.org/grpc"
	redial "google.golang.org/grpc/backoff"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/keepalive"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"github.com/weirstor/weir/replicate/dial"
	"github.com/weirstor/weir/target/backoff"
)

var _ grpc.ClientConnInterface = (*Client)(nil)

// ClientOptions specify the provider's addresses and the caller's credentials.
type ClientOptions struct {
	Addresses []string    // HOST:PORT of one or more nodes; more are added from replies and by AddFallback
	TLS       *tls.Config // mutual TLS: the caller's certificate and the cluster's CA
	Traffic   *Traffic    // counts the bytes of all connections; nil: not counted
}

// Client sends each call to a node that can answer it. It starts with any known address and follows
// NotLeader redirects. It moves on to the next address if a node is unreachable, or is unresponsive
// while another node leads. It retries until the call's context ends, which is safe because every
// call of this package is idempotent. Errors from the server are converted to this package's errors
// by FromStatus.
//
// A Client implements grpc.ClientConnInterface, so NewProviderClient(client) provides all calls. It
// is safe for concurrent use.
type Client struct {
	opt     ClientOptions
	trouble trouble

	probeAfter time.Duration // time without a reply after which a node is probed; probeAfter
	dial       dialer
	sockets    sync.Map // the newest net.Conn to each address

	mu struct {
		sync.Mutex
		conns     map[string]*grpc.ClientConn
		watches   map[string]*prober
		latest    []string // the address book: node addresses that the cluster reported last
		digest    string   // digest of latest
		heard     []string // fallback addresses from other sources, oldest first
		preferred string   // the node that answered last
		closed    bool
	}
}

// How long a Client waits between rounds over all addresses.
const (
	retryDelayMin = 50 * time.Millisecond
	retryDelayMax = 2 * time.Second
)

// Dial returns a Client. Connections are made at the first call.
func Dial(opt ClientOptions) (*Client, error) {
	if len(opt.Addresses) == 0 {
		return nil, errors.New("no provider address given")
	}
	if opt.TLS == nil {
		return nil, errors.New("no TLS configuration: providers are reached over mutual TLS only")
	}

	c := &Client{opt: opt, probeAfter: probeAfter, dial: dial.TCP}
	c.mu.conns = make(map[string]*grpc.ClientConn)
	c.mu.watches = make(map[string]*prober)
	c.opt.Addresses = slices.Clone(opt.Addresses)
	c.mu.preferred = opt.Addresses[0]
	c.mu.digest = digest(nil)
	return c, nil
}

// dialer opens a connection to HOST:PORT.
type dialer func(ctx context.Context, addr string) (net.Conn, error)

// openSocket is c.dial, and records the socket for Close.
func (c *Client) openSocket(ctx context.Context, addr string) (net.Conn, error) {
	socket, err := c.dial(ctx, addr)
	if err == nil {
		c.sockets.Store(addr, socket)
	}
	return socket, err
}

// closeGrace is how long Close waits for an orderly end of the connections. gRPC would wait five
// seconds for each socket whose buffer is full, and the hosts of a gateway that restarts or hands
// over would wait too.
const closeGrace = 100 * time.Millisecond

// Close closes all connections. Calls in flight fail.
func (c *Client) Close() error {
	abort := time.AfterFunc(closeGrace, func() {
		for _, socket := range c.sockets.Range {
			_ = socket.(net.Conn).Close() // gRPC may have closed it
		}
	})
	defer abort.Stop()

	c.mu.Lock()
	defer c.mu.Unlock()

	c.mu.closed = true
	var errs []error
	for _, cc := range c.mu.conns {
		errs = append(errs, cc.Close())
	}

	clear(c.mu.conns)
	return errors.Join(errs...)
}

// Addresses lists the known nodes in the order in which they are tried: the one that answered last,
// those that the cluster reported last, the configured ones, and any others that the client has
// learned of.
func (c *Client) Addresses() []string {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.addressesLocked()
}

// Invoke makes one call, as described at Client.
func (c *Client) Invoke(ctx context.Context, method string, args, reply any, opts ...grpc.CallOption) error {
	delay := retryDelayMin
	account := accountOf(ctx)
	for {
		began := time.Now()
		var trailer metadata.MD
		tried := append(slices.Clone(opts), grpc.Trailer(&trailer))
		err := c.round(c.withAddressDigest(ctx), method, args, reply, tried, &trailer)
		c.trouble.note(err, began)

		if !retryable(err) {
			if account != nil {
				account.Add(ServerTimingOf(trailer))
			}
			return err
		}

		if backoff.Sleep(ctx, delay) != nil {
			account.noteRetry(err, time.Since(began))
			return fmt.Errorf("%w (last: %w)", ctx.Err(), err)
		}

		account.noteRetry(err, time.Since(began))
		delay = backoff.Policy{First: retryDelayMin, Max: retryDelayMax}.Next(delay)
	}
}

// NewStream always fails, because this package has no streaming calls.
func (c *Client) NewStream(context.Context, *grpc.StreamDesc, string, ...grpc.CallOption) (grpc.ClientStream, error) {
	return nil, status.Error(codes.Unimplemented, "streams are not used")
}

// round tries each known address once. The target of a NotLeader redirect is tried next.
func (c *Client) round(ctx context.Context, method string, args, reply any, opts []grpc.CallOption, trailer *metadata.MD) error {
	queue := c.Addresses()
	tried := make(map[string]error)
	var last error
	for len(queue) > 0 {
		addr := queue[0]
		queue = queue[1:]
		if tried[addr] != nil {
			continue
		}

		cc, err := c.conn(addr)
		if err != nil {
			return err
		}

		*trailer = nil
		err = c.callNode(ctx, addr, cc, method, args, reply, opts)
		tried[addr] = err
		c.updateAddressBook(*trailer)

		if !waitsForQuorum(last) || waitsForQuorum(err) {
			last = err // prefer a node's actual answer over another node being unreachable
		}

		var nl *NotLeader
		if errors.As(err, &nl) && nl.Address != "" {
			c.AddFallback(nl.Address)
			c.connectAhead(addr)
			queue = slices.Insert(queue, 0, nl.Address)
			continue
		}

		if !retryable(err) {
			if err == nil {
				c.prefer(addr)
			}
			return err
		}
	}

	return explainRedirect(last, tried)
}

// explainRedirect returns an UnreachableLeader if last is a redirect to an unreachable node, and
// last otherwise. tried has the error of each address in the round.
func explainRedirect(last error, tried map[string]error) error {
	var redirect *NotLeader
	if !errors.As(last, &redirect) || !IsUnreachable(tried[redirect.Address]) {
		return last
	}
	for _, err := range tried {
		if waitsForQuorum(err) && !errors.Is(err, ErrNotLeader) {
			return last // behind forwarded ports, this may be the leader's answer under another address
		}
	}
	return &UnreachableLeader{Address: redirect.Address, Cause: Cause(tried[redirect.Address])}
}

// retryable reports whether another node, or the same one later, may answer.
func retryable(err error) bool {
	if err == nil {
		return false
	}
	if errors.Is(err, ErrNotLeader) || errors.Is(err, ErrNoQuorum) || errors.Is(err, ErrNotIngested) {
		return true
	}
	return status.Code(err) == codes.Unavailable
}

// AddFallback adds a fallback address, which is tried when the other nodes are unreachable.
func (c *Client) AddFallback(addr string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if !slices.Contains(c.mu.latest, addr) && !slices.Contains(c.opt.Addresses, addr) {
		c.addFallbackLocked(addr)
	}
}

// connectAhead starts to connect to all known addresses if the node that answered at addr has
// another address in the address book. Behind forwarded ports, the book's addresses are
// unreachable, and their timeouts would otherwise add up.
func (c *Client) connectAhead(addr string) {
	if slices.Contains(c.AddressBook(), addr) {
		return
	}
	for _, a := range c.Addresses() {
		if cc, err := c.conn(a); err == nil {
			cc.Connect()
		}
	}
}

func (c *Client) prefer(addr string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.mu.preferred = addr
}

func (c *Client) conn(addr string) (*grpc.ClientConn, error) {
	c.mu.Lock()
	defer c.mu.Unlock()

	if c.mu.closed {
		return nil, status.Error(codes.Canceled, "client is closed")
	}
	if cc := c.mu.conns[addr]; cc != nil {
		return cc, nil
	}

	cc, err := dialNode(addr, c.opt.TLS, c.opt.Traffic, c.openSocket)
	if err != nil {
		return nil, err
	}

	c.mu.conns[addr] = cc
	return cc, nil
}

// DialNode returns a connection to the single node at addr, with the codec, limits and keep-alive
// settings that all connections between gateways and providers use. The connection is dropped if
// the peer is unresponsive for 20 s.
func DialNode(addr string, conf *tls.Config, traffic *Traffic) (*grpc.ClientConn, error) {
	return dialNode(addr, conf, traffic, dial.TCP)
}

func dialNode(addr string, conf *tls.Config, traffic *Traffic, open dialer) (*grpc.ClientConn, error) {
	var creds credentials.TransportCredentials = explained{credentials.NewTLS(conf), addr}
	if traffic != nil {
		creds = counted{creds, traffic}
	}

	return grpc.NewClient("passthrough:///"+addr,
		grpc.WithTransportCredentials(creds), grpc.WithContextDialer(open), grpc.WithNoProxy(),
		grpc.WithUnaryInterceptor((&nodeRelease{node: "the node at " + addr}).intercept),
		grpc.WithDefaultCallOptions(
			grpc.ForceCodecV2(Codec()),
			grpc.MaxCallRecvMsgSize(MaxMessageBytes),
			grpc.MaxCallSendMsgSize(MaxMessageBytes)),
		grpc.WithConnectParams(grpc.ConnectParams{
			Backoff: redial.Config{
				BaseDelay:  retryDelayMin,
				Multiplier: 1.6,
				Jitter:     0.2,
				MaxDelay:   retryDelayMax,
			},
			MinConnectTimeout: 5 * time.Second,
		}),
		grpc.WithKeepaliveParams(keepalive.ClientParameters{Time: 10 * time.Second, Timeout: 10 * time.Second}),
		grpc.WithInitialWindowSize(4<<20), grpc.WithInitialConnWindowSize(16<<20),
		grpc.WithWriteBufferSize(256<<10), grpc.WithReadBufferSize(256<<10),
	)
}

// explained wraps transport credentials so that a failed handshake names the web proxy that the
// connection went through, and so that the TLS records of one write are sent together.
type explained struct {
	credentials.TransportCredentials
	addr string
}

func (e explained) ClientHandshake(ctx context.Context, host string, raw net.Conn) (net.Conn, credentials.AuthInfo, error) {
	below := &dial.Joiner{Conn: raw}
	conn, info, err := e.TransportCredentials.ClientHandshake(ctx, host, below)
	if err != nil {
		return nil, nil, dial.Explain(e.addr, err)
	}
	return below.Above(conn), info, nil
}

func (e explained) Clone() credentials.TransportCredentials {
	return explained{e.TransportCredentials.Clone(), e.addr}
}
