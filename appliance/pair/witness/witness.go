package witness

import (
	"context"
	"errors"
	"slices"
	"sync"

	"github.com/weirstor/weir/appliance/certs"
	"github.com/weirstor/weir/appliance/pair/vote"
	"github.com/weirstor/weir/replicate/rpc"
)

// Client calls the witness. It is safe for concurrent use.
type Client struct {
	connect func() (*connection, error)

	mu      sync.Mutex
	current *connection // nil: the next call connects
}

type connection struct {
	calls   rpc.WitnessClient
	gateway string
	close   func() error
}

// Open returns a client with its own connection, to which no bandwidth limit applies. The client
// reads the certificate and the saved node addresses at its first call, and again after a failed
// one, because the mirror may have replaced them. It writes no files.
func Open(providers []string, dataDir, certsDir string) (*Client, error) {
	return &Client{connect: func() (*connection, error) {
		identity, err := certs.Open(certsDir)
		if err != nil {
			return nil, err
		}

		addresses, err := Addresses(providers, dataDir, certsDir)
		if err != nil {
			return nil, err
		}

		conn, err := rpc.Dial(rpc.ClientOptions{Addresses: addresses, TLS: identity.TLS()})
		if err != nil {
			return nil, err
		}
		return &connection{rpc.NewWitnessClient(conn), identity.Identity.Name, conn.Close}, nil
	}}, nil
}

// Addresses returns providers, followed by the node addresses that a gateway has saved. The saved
// ones may be unusable while the mirror copies their files, so an unreadable file is an error only
// if no address is left.
func Addresses(providers []string, dataDir, certsDir string) ([]string, error) {
	learned, learnedErr := certs.Members(dataDir)
	joined, joinedErr := certs.Members(certsDir)
	if addresses := slices.Concat(providers, learned, joined); len(addresses) > 0 {
		return addresses, nil
	}
	return nil, errors.Join(learnedErr, joinedErr)
}

// Vote casts a ballot, and returns the witness's latest one. The vote was granted if the two are
// equal. Vote retries until ctx ends.
func (c *Client) Vote(ctx context.Context, b vote.Ballot) (latest vote.Ballot, err error) {
	conn, err := c.connection()
	if err != nil {
		return latest, err
	}

	reply, err := conn.calls.Vote(ctx, &rpc.VoteRequest{Gateway: conn.gateway, Ballot: rpc.FromBallot(b.Generation, b.Copy)})
	if err != nil {
		c.failed(ctx, conn)
		return latest, err
	}

	latest.Generation, latest.Copy, err = rpc.ToBallot(reply.GetLatest())
	return latest, err
}

// Latest returns the witness's latest ballot, which is zero if the gateway has never voted. It
// returns rpc.ErrTooOld if the provider cannot be a witness yet.
func (c *Client) Latest(ctx context.Context) (vote.Ballot, error) { return c.Vote(ctx, vote.Ballot{}) }

func (c *Client) connection() (_ *connection, err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.current == nil {
		c.current, err = c.connect()
	}
	return c.current, err
}

// failed drops the connection of a failed call, unless the caller has cancelled the call.
func (c *Client) failed(ctx context.Context, conn *connection) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.current == conn && ctx.Err() != context.Canceled {
		c.current = nil
		_ = conn.close() // the call's error is the one to report
	}
}

// Close closes the client's connection.
func (c *Client) Close() error {
	c.mu.Lock()
	defer c.mu.Unlock()
	conn := c.current
	if c.current = nil; conn == nil {
		return nil
	}
	return conn.close()
}
