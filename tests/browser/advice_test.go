package browser

import (
	"context"
	"testing"

	"github.com/weirstor/weir/tests/guide"
	"github.com/weirstor/weir/tests/harness"
)

// consoles applies the rules of guide.Advice to the commands that a scenario's pages offer with a
// Copy button. Each daemon stands for a computer.
type consoles struct {
	*guide.Advice
	names  map[string]string      // the daemon for each origin of a page
	shells map[string]guide.Shell // by daemon
}

func newConsoles(t *testing.T, ctx context.Context, daemons map[string]*harness.Daemon) *consoles {
	c := &consoles{
		Advice: guide.NewAdvice(t),
		names:  map[string]string{},
		shells: map[string]guide.Shell{},
	}

	for name, d := range daemons {
		c.names["http://"+d.Addresses.Admin] = name
		c.shells[name] = c.Computer(name, guide.DaemonShell(t, ctx, weirBinary, d.Data))
	}
	return c
}

// servesFailovers permits the steps for released disks, which the node's page shows for a group
// between its failover and the moment at which a gateway serves it.
func (c *consoles) servesFailovers() {
	const reason = "the group is about to be served"
	c.Transient("weir migrate domain --failover *", reason)
	c.Transient("weir failover */* --serve", reason)
	c.Transient("weir group takeover *", reason)
	c.Transient("weir alert list", "a node advises it only while it relays a gateway's alert")
	c.Transient("weir failback * --status", "a failback offers it only while it needs no other step")
}

// handle records the commands that a line offers, or runs the one that it asks for.
func (c *consoles) handle(l line) {
	if l.Offer != "" {
		c.Read(c.names[l.Origin], l.Offer)
		return
	}

	if l.Type != "" {
		c.Type(l.Type)
	}
	c.Follow(l.Follow)
}
