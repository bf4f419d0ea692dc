package site

import (
	"context"
	"fmt"
	"math/rand/v2"
	"strings"
	"sync"
	"time"

	"github.com/digitalocean/go-libvirt"

	"github.com/weirstor/weir/appliance/machine/virt"
)

const writeInterval = 50 * time.Millisecond

// device is a disk with QEMU's path for it.
type device struct{ name, path string }

// guest writes to the VM's disks, and records their states. A state is recorded after the disks
// have reached it.
type guest struct {
	mu      sync.Mutex // held during a write
	rand    *rand.Rand
	history history
	conn    *virt.Conn // nil while the guest must not write
	domain  libvirt.Domain
	disks   []device // those to write to
}

func (g *guest) states() history {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.history
}

// record notes a change that the administrator has made while the guest was not writing.
func (g *guest) record(s state) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.history = append(g.history, s)
}

func (g *guest) run(ctx context.Context) error {
	for ctx.Err() == nil {
		began := time.Now()
		if err := g.write(); err != nil {
			return err
		}
		time.Sleep(min(max(writeInterval, 20*time.Since(began)), 6*writeInterval)) // on a busy computer, the rounds are slower too
	}
	return nil
}

// write changes one cell durably, unless the guest is suspended.
func (g *guest) write() error {
	g.mu.Lock()
	defer g.mu.Unlock()

	if g.conn == nil {
		return nil
	}

	d, now := g.disks[g.rand.IntN(len(g.disks))], g.history.last()
	cell, value := 1+g.rand.IntN(len(now[d.name])-1), byte(g.rand.Uint32()) // cell 0 is left to offline edits
	command := fmt.Sprintf(`qemu-io -d %s "write -q -f -P %d %d %d"`, d.path, value, cell*cellBytes, cellBytes)
	return g.conn.Do(context.Background(), func(l *libvirt.Libvirt) error {
		const humanMonitor = 1
		if reply, err := l.QEMUDomainMonitorCommand(g.domain, command, humanMonitor); err != nil || strings.TrimSpace(reply) != "" {
			return fmt.Errorf("the guest's write failed: %s: %q, %v", command, reply, err)
		}
		g.history = append(g.history, now.written(d.name, cell, value))
		return nil
	})
}

func (g *guest) suspend() {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.conn != nil {
		g.conn.Disconnect()
		g.conn = nil
	}
}

// resume returns after the guest's first write.
func (g *guest) resume(conn *virt.Conn, domain libvirt.Domain, disks []device) error {
	g.suspend()
	g.mu.Lock()
	g.conn, g.domain, g.disks = conn, domain, disks
	g.mu.Unlock()
	return g.write()
}
