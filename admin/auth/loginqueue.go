package auth

import (
	"context"
	"fmt"
	"net/netip"
	"sync"

	"github.com/weirstor/weir/admin/api"
)

// loginQueue queues the logins that come from addresses which are new for their account. Each
// network gets one place in the queue, and one login runs at a time, so that a flood can neither
// fill the queue nor use all hashing capacity. It is safe for concurrent use.
type loginQueue struct {
	front chan struct{}

	mu       sync.Mutex
	networks map[netip.Prefix]*networkQueue
}

// networkQueue holds the waiting logins of one network.
type networkQueue struct {
	front  chan struct{}
	logins int
}

func newLoginQueue() *loginQueue {
	return &loginQueue{front: make(chan struct{}, 1), networks: make(map[netip.Prefix]*networkQueue)}
}

// take waits until the login may run. If it succeeds, the caller must call done.
func (t *loginQueue) take(ctx context.Context, address string) (done func(), err error) {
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

func (t *loginQueue) join(site netip.Prefix) (l *networkQueue, leave func()) {
	t.mu.Lock()
	defer t.mu.Unlock()

	if l = t.networks[site]; l == nil {
		l = &networkQueue{front: make(chan struct{}, 1)}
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

// occupy waits for a free slot. Slots are granted in order of arrival.
func occupy(ctx context.Context, places chan<- struct{}) error {
	select {
	case places <- struct{}{}:
		return nil
	case <-ctx.Done():
		return fmt.Errorf("%w: too many logins at a time: %w", api.ErrUnavailable, ctx.Err())
	}
}

// siteOf returns the network that one party typically controls: a /24 for IPv4 and a /48 for IPv6.
// Anything that is not an IP address counts as a single network.
func siteOf(address string) netip.Prefix {
	a, _ := netip.ParseAddr(address)
	if a = a.Unmap(); a.Is4() {
		return netip.PrefixFrom(a, 24).Masked()
	}
	return netip.PrefixFrom(a, 48).Masked()
}
