package rpc

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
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
	Traffic   *Traffic    // counts and limits the calls; nil: neither
	Line      *Line       // shared with other Clients, which must have the same TLS; nil: a private Line
}

// Client sends each call to a node that can answer it. It starts with any known address and follows
// NotLeader redirects. It moves on to the next address if a node is unreachable, or is unresponsive
// while another node leads. It retries until the call's context ends, which is safe because every
// call of this package is idempotent. Errors from the server are converted to this package's errors
// by FromStatus. ForUpload describes the one exception.
//
// A Client implements grpc.ClientConnInterface, so NewProviderClient(client) provides all calls. It
// is safe for concurrent use.
type Client struct {
	opt     ClientOptions
	trouble trouble

	probeAfter time.Duration // time without a reply after which a node is probed; probeAfter
	dial       dialer

	closed     context.Context // ends with Close
	markClosed context.CancelFunc

	mu struct {
		sync.Mutex
		lanes     map[laneKey]*lane // acquired from the Line
		latest    []string          // the address book: node addresses that the cluster reported last
		digest    string            // digest of latest
		heard     []string          // fallback addresses from other sources, oldest first
		preferred string            // the node that answered last
	}
}

// How long a Client waits between rounds over all addresses. An attempt to connect costs almost
// nothing, so it is repeated sooner than a call that a node has refused.
const (
	retryDelayMin     = 50 * time.Millisecond
	retryDelayMax     = 2 * time.Second
	reconnectDelayMax = 750 * time.Millisecond
)

// AskFirstBytes is the size from which a request that is likely to be refused is worth a question
// before it is sent.
const AskFirstBytes = 4 << 10

// Dial returns a Client. Connections are made at the first call.
func Dial(opt ClientOptions) (*Client, error) {
	if len(opt.Addresses) == 0 {
		return nil, errors.New("no provider address given")
	}
	if opt.TLS == nil {
		return nil, errors.New("no TLS configuration: providers are reached over mutual TLS only")
	}

	c := &Client{opt: opt, probeAfter: probeAfter, dial: dial.TCP}
	c.closed, c.markClosed = context.WithCancel(context.Background())
	c.mu.lanes = make(map[laneKey]*lane)
	c.opt.Line = cmp.Or(opt.Line, new(Line))
	c.opt.Addresses = slices.Clone(opt.Addresses)
	c.mu.preferred = opt.Addresses[0]
	c.mu.digest = digest(nil)
	return c, nil
}

// Close closes the connections that no other Client uses. Calls in flight fail.
func (c *Client) Close() error {
	c.markClosed()
	c.mu.Lock()
	defer c.mu.Unlock()

	var errs []error
	for _, l := range c.mu.lanes {
		errs = append(errs, c.opt.Line.release(l))
	}

	clear(c.mu.lanes)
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
	roundTrips := account.RoundTrips()
	leaderless := false // a long request has found no leader
	for {
		began := time.Now()
		var trailer metadata.MD
		tried := append(slices.Clone(opts), grpc.Trailer(&trailer))
		call := c.withAddressDigest(ctx)
		err := c.round(ctx, &trailer, func(addr string) error {
			if leaderless {
				if err := c.checkLeads(call, addr, tried); err != nil {
					return err
				}
			}
			return c.callNode(call, addr, method, args, reply, tried)
		})
		c.trouble.note(err, began)
		leaderless = errors.Is(err, ErrNotLeader) && messageBytes(args) >= AskFirstBytes

		if !shouldRetry(ctx, err) {
			if account != nil {
				account.noteReply(ServerTimingOf(trailer), roundTrips)
			}
			return err
		}

		if IsUnreachable(err) {
			delay = min(delay, reconnectDelayMax)
		}
		if backoff.Sleep(ctx, delay) != nil {
			account.noteRetry(err, time.Since(began))
			return fmt.Errorf("%w (last: %w)", ctx.Err(), err)
		}

		account.noteRetry(err, time.Since(began))
		delay = backoff.Policy{First: retryDelayMin, Max: retryDelayMax}.Next(delay)
	}
}

// checkLeads returns the error with which the node at addr would refuse a call for the leader.
func (c *Client) checkLeads(ctx context.Context, addr string, opts []grpc.CallOption) error {
	var reply LeadReply
	if err := c.callNode(ctx, addr, Cluster_Lead_FullMethodName, &LeadRequest{}, &reply, opts); err != nil {
		return err
	}
	if !reply.GetLeading() {
		return &NotLeader{Address: reply.GetAddress()}
	}
	return nil
}

// NewStream always fails, because this package has no streaming calls.
func (c *Client) NewStream(context.Context, *grpc.StreamDesc, string, ...grpc.CallOption) (grpc.ClientStream, error) {
	return nil, status.Error(codes.Unimplemented, "streams are not used")
}

// round makes one attempt at each known address. The target of a NotLeader redirect is tried next.
// attempt fills in trailer.
func (c *Client) round(ctx context.Context, trailer *metadata.MD, attempt func(addr string) error) error {
	queue := c.Addresses()
	tried := make(map[string]error)
	var last error
	for len(queue) > 0 {
		addr := queue[0]
		queue = queue[1:]
		if tried[addr] != nil {
			continue
		}

		*trailer = nil
		err := attempt(addr)
		for errors.Is(err, errRerouted) {
			err = attempt(addr)
		}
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

		if !shouldRetry(ctx, err) {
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
		if l, err := c.lane(c.opt.Traffic.laneFor(a, 0)); err == nil {
			l.cc.Connect()
		}
	}
}

func (c *Client) prefer(addr string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.mu.preferred = addr
}

func (c *Client) lane(key laneKey) (*lane, error) {
	c.mu.Lock()
	defer c.mu.Unlock()

	if c.closed.Err() != nil {
		return nil, status.Error(codes.Canceled, "client is closed")
	}
	if l := c.mu.lanes[key]; l != nil {
		return l, nil
	}

	l, err := c.opt.Line.acquire(key, c)
	if err != nil {
		return nil, err
	}

	c.mu.lanes[key] = l
	return l, nil
}
