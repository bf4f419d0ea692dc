package system

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/tests/harness"
	"github.com/weirstor/weir/tests/testenv"
)

// A leader that accepts no connections keeps its majority through the connections that it opens.
// The gateway must name that cause. A report of a lost majority would lead the operator to recover
// a healthy cluster.
//
//weir:extra
func TestUnreachableLeader(t *testing.T) {
	ctx := testContext(t, 4*time.Minute)
	c := &cluster{dir: t.TempDir(), names: nodeNames, proxies: map[string]*harness.Proxy{}}
	c.start(t, ctx)
	testenv.Eventually(t, "all nodes vote", func() error { return c.voters(ctx, len(c.names)) })
	waitDisks(t, ctx, c.gateway, crashVolumes...)

	host := dialNBD(t, c.gateway, "a")
	var leader string
	testenv.Eventually(t, "the gateway names the unreachable leader", func() error {
		if now := c.leader(t, ctx); now != leader { // a busy machine can cause an election
			leader = now
			for name, p := range c.proxies {
				p.Set(harness.Trouble{HalfOpen: name == leader})
			}
			if err := host.WriteAt([]byte(strings.Repeat(leader, 2048)), 0, true); err != nil {
				t.Fatal(err)
			}
		}

		status, err := c.gateway.Client.Status(ctx)
		if h := status.Health; err == nil && (h.Action != api.LeaderUnreachableAction || !strings.Contains(h.Reason, c.proxies[leader].Addr())) {
			return fmt.Errorf("health %+v", h)
		}
		return err
	})

	if err := c.nodes[leader].Kill(); err != nil {
		t.Fatal(err)
	}

	waitDisks(t, ctx, c.gateway, "a")
}
