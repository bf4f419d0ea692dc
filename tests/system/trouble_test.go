package system

import (
	"context"
	"fmt"
	"net"
	"testing"
	"time"

	"github.com/weirstor/weir/tests/harness"
	"github.com/weirstor/weir/tests/testenv"
)

// behindProxy puts a proxy in front of a node, on its machine if it has one of its own, and returns
// its address.
func (c *cluster) behindProxy(t *testing.T, name, at, node string) string {
	t.Helper()
	dial := func(ctx context.Context) (net.Conn, error) { return (&net.Dialer{}).DialContext(ctx, "tcp", node) }
	listen := func() (net.Listener, error) { return net.Listen("tcp", at) }
	if c.net != nil {
		dial = func(ctx context.Context) (net.Conn, error) { return c.net.Dial(ctx, name, node) }
		listen = func() (net.Listener, error) { return c.net.Listen(name, at) }
	}

	l, err := listen()
	if err != nil {
		t.Fatal(err)
	}

	p := harness.NewProxy(l, dial)
	t.Cleanup(func() {
		if err := p.Close(); err != nil {
			t.Error(err)
		}
	})

	c.proxies[name] = p
	return p.Addr()
}

// wireFaults are the faults that the proxies inject. On a single machine a proxy cannot identify a
// connection's origin, so the faults apply to a node's incoming connections.
var wireFaults = []fault{
	{"delay a node", func(n *nemesis, t *testing.T, ctx context.Context) {
		n.trouble(t, ctx, n.node(), n.delays(), harness.Trouble{})
	}},
	{"delay the gateway", func(n *nemesis, t *testing.T, ctx context.Context) {
		n.trouble(t, ctx, "", harness.Trouble{}, n.delays())
	}},
	{"the leader's words do not arrive", func(n *nemesis, t *testing.T, ctx context.Context) {
		n.trouble(t, ctx, n.leader(t, ctx), harness.Trouble{StallFrom: true}, harness.Trouble{StallTo: true})
	}},
	{"nothing arrives at the leader", func(n *nemesis, t *testing.T, ctx context.Context) {
		n.trouble(t, ctx, n.leader(t, ctx), harness.Trouble{StallTo: true}, harness.Trouble{StallFrom: true})
	}},
	{"one direction of a follower stalls", func(n *nemesis, t *testing.T, ctx context.Context) {
		says, hears := harness.Trouble{StallTo: true}, harness.Trouble{StallFrom: true}
		if n.rng.IntN(2) == 0 {
			says, hears = hears, says
		}
		n.trouble(t, ctx, n.follower(t, ctx, n.rng), hears, says)
	}},
	{"one direction of the gateway stalls", func(n *nemesis, t *testing.T, ctx context.Context) {
		stall := harness.Trouble{StallTo: true}
		if n.rng.IntN(2) == 0 {
			stall = harness.Trouble{StallFrom: true}
		}
		n.trouble(t, ctx, "", harness.Trouble{}, stall)
	}},
	{"connections of a node are half open", func(n *nemesis, t *testing.T, ctx context.Context) {
		n.trouble(t, ctx, n.node(), harness.Trouble{HalfOpen: true}, harness.Trouble{HalfOpen: true})
	}},
	{"connections of the gateway are half open", func(n *nemesis, t *testing.T, ctx context.Context) {
		n.trouble(t, ctx, "", harness.Trouble{}, harness.Trouble{HalfOpen: true})
	}},
}

// node returns a random node.
func (n *nemesis) node() string { return n.names[n.rng.IntN(len(n.names))] }

// delays returns a delay in each direction of up to a sixth of Raft's timeout.
func (n *nemesis) delays() harness.Trouble {
	most := 5 + n.rng.IntN(75)
	return harness.Trouble{Delay: time.Duration(n.rng.IntN(most)) * time.Millisecond, Jitter: time.Duration(most) * time.Millisecond}
}

// trouble disturbs a node's incoming (to) and outgoing (from) connections until the others make
// progress. An empty name selects the gateway. If the fault separates the gateway from a leader
// that keeps its majority, nothing is committed until the fault ends.
func (n *nemesis) trouble(t *testing.T, ctx context.Context, name string, to, from harness.Trouble) {
	t.Helper()
	source := harness.HubAddress
	if name != "" && n.net != nil {
		source = n.net.Address(name)
	}

	// On a single machine the leader's own connections to its followers are not disturbed, so it
	// remains the leader.
	stopsCommits := from.Delay+from.Jitter+to.Delay+to.Jitter == 0 && (name == "" || n.net == nil && name == n.leader(t, ctx))
	before := n.suffered()

	for other, p := range n.proxies {
		switch {
		case other == name:
			p.Set(to)
		case n.net != nil:
			own := from
			own.From = func(host string) bool { return host == source }
			p.Set(own)
		case name == "":
			p.Set(from)
		}
	}

	if stopsCommits {
		n.untilBehind(t, ctx)
	} else {
		n.advance(t, ctx, 100)
	}

	testenv.Eventually(t, "connections suffer", func() error {
		if s := n.suffered(); s == before {
			return fmt.Errorf("%+v as before", s)
		}
		return nil
	})

	n.tookEffect()
	for _, p := range n.proxies {
		p.Set(harness.Trouble{})
	}

	n.advance(t, ctx, 100)
}

func (n *nemesis) suffered() harness.Suffered {
	var sum harness.Suffered
	for _, p := range n.proxies {
		s := p.Suffered()
		sum.Delayed, sum.Stalled, sum.HalfOpened = sum.Delayed+s.Delayed, sum.Stalled+s.Stalled, sum.HalfOpened+s.HalfOpened
	}
	return sum
}
