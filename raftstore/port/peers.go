package port

import (
	"context"
	"crypto/tls"
	"errors"
	"sync"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/metadata"

	"github.com/weirstor/weir/replicate/rpc"
)

// Peers is the pool of connections to other nodes. Safe for concurrent use.
type Peers struct {
	conf *tls.Config

	mu     sync.Mutex
	conns  map[string]*grpc.ClientConn
	closed bool
}

// NewPeers returns a pool that connects with conf.
func NewPeers(conf *tls.Config) *Peers {
	return &Peers{conf: conf.Clone(), conns: make(map[string]*grpc.ClientConn)}
}

// To returns the connection to the node at addr. It connects when first used.
func (p *Peers) To(addr string) (*grpc.ClientConn, error) {
	p.mu.Lock()
	defer p.mu.Unlock()

	if p.closed {
		return nil, errors.New("node is closed")
	}
	if cc := p.conns[addr]; cc != nil {
		return cc, nil
	}

	cc, err := rpc.DialNode(addr, p.conf)
	if err == nil {
		p.conns[addr] = cc
	}
	return cc, err
}

// CloseExcept closes the connections to all addresses that are not in addrs.
func (p *Peers) CloseExcept(addrs map[string]bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for a, cc := range p.conns {
		if !addrs[a] {
			delete(p.conns, a)
			_ = cc.Close() // calls in progress fail, as intended
		}
	}
}

// Close closes all connections and prevents new ones.
func (p *Peers) Close() error {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.closed = true
	var errs []error
	for _, cc := range p.conns {
		errs = append(errs, cc.Close())
	}
	clear(p.conns)
	return errors.Join(errs...)
}

// forwardedKey is the metadata key that marks a call as forwarded by a node. The receiver must not
// forward it again.
const forwardedKey = "weir-forwarded"

// Forward returns a context whose outgoing calls are marked as forwarded.
func Forward(ctx context.Context) context.Context {
	return metadata.AppendToOutgoingContext(ctx, forwardedKey, "1")
}

// Forwarded reports whether the incoming call was forwarded by a node.
func Forwarded(ctx context.Context) bool {
	return len(metadata.ValueFromIncomingContext(ctx, forwardedKey)) > 0
}

// Call makes one call, marked as forwarded, to the node at addr. It converts a gRPC status back
// into an error of package rpc.
func Call[Rep any](ctx context.Context, p *Peers, addr string, f func(context.Context, grpc.ClientConnInterface) (Rep, error)) (Rep, error) {
	cc, err := p.To(addr)
	if err != nil {
		var none Rep
		return none, err
	}
	r, err := f(Forward(ctx), cc)
	return r, rpc.FromStatus(err)
}

// PeerStatusTimeout is how long a status request waits for an unresponsive node.
const PeerStatusTimeout = 2 * time.Second
