package system

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/weirstor/weir/tests/harness"
	"github.com/weirstor/weir/tests/testenv"
)

// TestAllNodesMoveAtOnce restarts all nodes at new addresses, each knowing at most one other, and
// they find each other. The gateway cannot find them and says what to do. Given one address it
// finds all, even when later started with the old addresses.
//
//weir:full-only
func TestAllNodesMoveAtOnce(t *testing.T) {
	ctx := testContext(t, 8*time.Minute)
	c := startCluster(t, ctx)
	rng := newRand(t)
	write := func() {
		block := make([]byte, 4096)
		for i := range block {
			block[i] = byte(rng.Uint32())
		}
		if err := dialNBD(t, c.gateway, "a").WriteAt(block, 4096*rng.Int64N(64), true); err != nil {
			t.Fatal(err)
		}
	}

	write()
	waitDisks(t, ctx, c.gateway, crashVolumes...)
	c.moveAll(t, ctx)
	write()

	testenv.Eventually(t, "the gateway says what to do", func() error {
		lag, err := c.gateway.Client.Lag(ctx, c.group(t, ctx).Name)
		if err == nil && !strings.Contains(lag.Action, "--providers") {
			err = fmt.Errorf("%+v", lag)
		}
		return err
	})

	old := c.gateway.Args
	told := slices.Clone(old)
	told[slices.Index(told, "--providers")+1] = c.nodes[c.names[1]].Addresses.Provider

	for _, args := range [][]string{told, old} {
		if err := c.gateway.Stop(); err != nil {
			t.Fatal(err)
		}
		c.gateway = start(t, ctx, c.spec("gateway", args))
		write()
		testenv.Eventually(t, "the gateway knows where all are", func() error {
			return errors.Join(c.voters(ctx, len(c.names)), c.whereTheyAre(ctx))
		})
		waitDisks(t, ctx, c.gateway, crashVolumes...)
	}

	verified(t, ctx, c.gateway)
}

// moveAll restarts all nodes at new addresses. The first gets no peer address, and the others get
// the first's.
func (c *cluster) moveAll(t *testing.T, ctx context.Context) {
	t.Helper()
	first := ""
	started := make(chan error, len(c.names))

	for _, name := range c.names {
		if err := c.nodes[name].Stop(); err != nil {
			t.Fatal(err)
		}
	}

	next := make([]*harness.Daemon, len(c.names))
	for i, name := range c.names {
		addr := testenv.Address(t)
		spec := c.nodes[name].Spec
		spec.Args = slices.Clone(spec.Args)
		spec.Args[slices.Index(spec.Args, "--listen")+1] = addr

		if first == "" {
			first = addr
		}
		if j := slices.Index(spec.Args, "--join"); j >= 0 {
			spec.Args[j+1] = first
		}

		go func() {
			d, err := spec.Start(ctx)
			next[i] = d
			started <- err
		}()
	}

	for range c.names {
		if err := <-started; err != nil {
			t.Error(err)
		}
	}

	for i, name := range c.names {
		if next[i] == nil {
			continue
		}
		t.Cleanup(func() { checkEnd(t, next[i]) })
		c.nodes[name] = next[i]
	}

	if t.Failed() {
		t.FailNow()
	}
}
