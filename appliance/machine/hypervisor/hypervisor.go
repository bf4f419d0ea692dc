package hypervisor

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/digitalocean/go-libvirt"

	"github.com/weirstor/weir/appliance/machine/virt"
)

const connectTimeout = time.Minute

// Hypervisor is a libvirt daemon. Its methods, and those of its domains, may be called
// concurrently. Each call has a connection to itself, so a call that is cancelled or blocked does
// not affect the others.
type Hypervisor struct {
	uri string

	mu   sync.Mutex
	idle []*virt.Conn
}

// New returns the hypervisor at a libvirt URI. It connects on first use, and again after the daemon
// has restarted.
func New(uri string) *Hypervisor { return &Hypervisor{uri: uri} }

// Close closes the connections. No call may be in progress.
func (h *Hypervisor) Close() {
	for _, conn := range h.idle {
		conn.Close()
	}
	h.idle = nil
}

func (h *Hypervisor) do(ctx context.Context, calls func(*libvirt.Libvirt) error) error {
	conn, err := h.connection(ctx)
	if err != nil {
		return err
	}

	if err = conn.Do(ctx, calls); ctx.Err() != nil || errors.Is(err, context.DeadlineExceeded) {
		conn.Close()
		return err
	}

	h.mu.Lock()
	defer h.mu.Unlock()

	h.idle = append(h.idle, conn)
	return err
}

// connection returns an idle connection that still works, or a new one.
func (h *Hypervisor) connection(ctx context.Context) (*virt.Conn, error) {
	for conn := h.takeIdle(); conn != nil; conn = h.takeIdle() {
		connected := false
		if conn.Do(ctx, func(l *libvirt.Libvirt) error { connected = l.IsConnected(); return nil }) == nil && connected {
			return conn, nil
		}
		conn.Close()
	}
	ctx, cancel := context.WithTimeout(ctx, connectTimeout)
	defer cancel()
	return virt.Connect(ctx, h.uri)
}

func (h *Hypervisor) takeIdle() (conn *virt.Conn) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if n := len(h.idle); n > 0 {
		conn, h.idle = h.idle[n-1], h.idle[:n-1]
	}
	return conn
}
