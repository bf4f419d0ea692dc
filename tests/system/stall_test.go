package system

import (
	"fmt"
	"syscall"
	"testing"
	"time"

	"github.com/weirstor/weir/tests/testenv"
)

// stallTime is how long the follower is suspended.
const stallTime = 30 * time.Second

// TestStalledFollower suspends a follower for 30 s under a stamped load, so that its connections
// stay open but silent. Hosts see no error, commits continue, and the follower catches up.
//
//weir:full-only
func TestStalledFollower(t *testing.T) {
	rng := newRand(t)
	ctx := testContext(t, 6*time.Minute)
	c := startCluster(t, ctx)
	name := ""
	c.underLoad(t, ctx, func() {
		name = c.follower(t, ctx, rng)
		pid := c.nodes[name].PID()
		if err := syscall.Kill(pid, syscall.SIGSTOP); err != nil {
			t.Fatal(err)
		}
		defer func() { _ = syscall.Kill(pid, syscall.SIGCONT) }()

		t.Logf("%s stands still", name)

		for until := time.Now().Add(stallTime); time.Now().Before(until); {
			want := c.group(t, ctx).Committed.End + 100
			testenv.Eventually(t, "points are committed beside the stalled follower", func() error {
				if end := c.group(t, ctx).Committed.End; end < want {
					return fmt.Errorf("newest point %d, want %d", end, want)
				}
				return nil
			})
		}

		if g := c.group(t, ctx); g.Replication != "on" || g.Error != "" {
			t.Errorf("the gateway gave the group up: %+v", g)
		}
	})

	testenv.Eventually(t, "all nodes vote and answer", func() error { return c.voters(ctx, len(c.names)) })
}
