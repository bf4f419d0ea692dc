package planrun

import (
	"context"
	"fmt"
	"sync"

	"github.com/dustin/go-humanize"

	"github.com/weirstor/weir/appliance/machine/hypervisor"
)

// hostSet has the hypervisors that a run or a readiness check may use.
type hostSet map[string]*host

type host struct {
	*hypervisor.Hypervisor
	name, uri string

	mu       sync.Mutex
	offer    *hypervisor.Host // nil until the hypervisor has answered
	reserved int64            // bytes of memory
}

func newHostSet(uris map[string]string) hostSet {
	set := hostSet{}
	for name, uri := range uris {
		set[name] = &host{Hypervisor: hypervisor.New(uri), name: name, uri: uri}
	}
	return set
}

func (s hostSet) close() {
	for _, h := range s {
		h.Close()
	}
}

func (s hostSet) get(name string) (*host, error) {
	if h := s[name]; h != nil {
		return h, nil
	}
	return nil, fmt.Errorf("this node's setting hypervisors has no entry %s", name)
}

// describe returns what the hypervisor offered before the first machine was started on it.
func (h *host) describe(ctx context.Context) (hypervisor.Host, error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.offer == nil {
		offer, err := h.Host(ctx)
		if err != nil {
			return offer, fmt.Errorf("hypervisor %s: %w", h.name, err)
		}
		h.offer = &offer
	}
	return *h.offer, nil
}

// reserve sets memory aside for a machine, after describe has succeeded. The hypervisor's current
// figure would be too high, since the machines that have just started have used little of their
// memory.
func (h *host) reserve(bytes int64) error {
	h.mu.Lock()
	defer h.mu.Unlock()
	if left := h.offer.AvailableMemory - h.reserved; bytes > left {
		return fmt.Errorf("it needs %s of memory, and hypervisor %s has %s left", size(bytes), h.name, size(left))
	}
	h.reserved += bytes
	return nil
}

func size(bytes int64) string { return humanize.IBytes(uint64(bytes)) }
