package auth

import (
	"context"
	"fmt"
	"net/netip"
	"sync"

	"github.com/weirstor/weir/admin/api"
)

// turns is the queue of logins from addresses that their account was not used from. Each network has one place in it, and one
// login at a time leaves it, so that a flood neither fills the queue nor takes all hashing. Safe for concurrent use.
type turns struct {
	front chan struct{}

	mu       sync.Mutex
	networks map[netip.Prefix]*line
}

// line is the logins of one network.
type line struct {
	front  chan struct{}
	logins int
}

func newTurns() *turns {
	return &turns{front: make(chan struct{}, 1), networks: make(map[netip.Prefix]*line)}
}

// take waits for the turn of a login; unless it fails, done has to be called.
func (t *turns) take(ctx context.Context, address string) (done func(), err error) {
	l, leave := t.join(siteOf(address))
	if err := occupy(ctx, l.front); err != nil {
		leave()
		return nil, err
	}
	if err := occupy(ctx, t.front); err != nil {
		<-l.front
		leave()
		return nil, err
	}
	return func() { <-t.front; <-l.front; leave() }, nil
}

func (t *turns) join(site netip.Prefix) (l *line, leave func()) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if l = t.networks[site]; l == nil {
		l = &line{front: make(chan struct{}, 1)}
		t.networks[site] = l
	}
	l.logins++
	return l, func() {
		t.mu.Lock()
		defer t.mu.Unlock()
		if l.logins--; l.logins == 0 {
			delete(t.networks, site)
		}
	}
}

// occupy waits for one of some places; they are given in the order of arrival.
func occupy(ctx context.Context, places chan<- struct{}) error {
	select {
	case places <- struct{}{}:
		return nil
	case <-ctx.Done():
		return fmt.Errorf("%w: too many logins at a time: %w", api.ErrUnavailable, ctx.Err())
	}
}

// siteOf is the network that one party commonly has: a /24, or a /48 of IPv6. All that is no address is one network.
func siteOf(address string) netip.Prefix {
	a, _ := netip.ParseAddr(address)
	if a = a.Unmap(); a.Is4() {
		return netip.PrefixFrom(a, 24).Masked()
	}
	return netip.PrefixFrom(a, 48).Masked()
}
