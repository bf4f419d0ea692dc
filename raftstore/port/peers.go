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
	cc, err := rpc.DialNode(addr, p.conf, nil)
	if err == nil {
		p.conns[addr] = cc
	}
	return cc, err
}

// Keep closes connections to all other addresses.
func (p *Peers) Keep(addrs map[string]bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for a, cc := range p.conns {
		if !addrs[a] {
			delete(p.conns, a)
			_ = cc.Close() // calls under way fail, as they should
		}
	}
}

// Close ends all connections, and allows no new one.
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

// forwardedKey marks calls that a node passes on to another, which must not pass them on again.
const forwardedKey = "weir-forwarded"

// Forward marks calls as passed on by a node.
func Forward(ctx context.Context) context.Context {
	return metadata.AppendToOutgoingContext(ctx, forwardedKey, "1")
}

// Forwarded reports whether a node has passed the call on.
func Forwarded(ctx context.Context) bool {
	return len(metadata.ValueFromIncomingContext(ctx, forwardedKey)) > 0
}

// Call makes one call to the node at addr and turns its error back into a sentinel.
func Call[Rep any](ctx context.Context, p *Peers, addr string, f func(context.Context, grpc.ClientConnInterface) (Rep, error)) (Rep, error) {
	cc, err := p.To(addr)
	if err != nil {
		var none Rep
		return none, err
	}
	r, err := f(Forward(ctx), cc)
	return r, rpc.FromStatus(err)
}

// PeerStatusTimeout is how long a status waits for a node that does not answer.
const PeerStatusTimeout = 2 * time.Second
