package system

import (
	"context"
	"fmt"
	"path/filepath"
	"testing"
	"time"

	"github.com/weirstor/weir/tests/harness"
	"github.com/weirstor/weir/tests/testenv"
)

// clockFaults are the faults that change clocks. A clock stays wrong until the next such fault.
var clockFaults = []fault{
	{"the clock of a node jumps", func(n *nemesis, t *testing.T, ctx context.Context) { n.skew(t, ctx, n.node()) }},
	{"the clock of the gateway jumps", func(n *nemesis, t *testing.T, ctx context.Context) { n.skew(t, ctx, gatewayClock) }},
}

const gatewayClock = "gateway"

// Certificates are valid for two years, starting an hour before they are issued. A larger clock
// error correctly keeps a machine from communicating with the others.
const (
	clockBack    = 55 * time.Minute
	clockForward = 180 * 24 * time.Hour
)

// clockFile returns the path of the file that holds a process's clock offset.
func (c *cluster) clockFile(name string) string { return filepath.Join(c.dir, name+".clock") }

func (c *cluster) setClock(t *testing.T, name string, off time.Duration) {
	t.Helper()
	testenv.SetClock(t, c.clockFile(name), off)
}

// mayFollow reports whether a point with time next may follow one with time before. Only a jump of
// the leader's clock can make point times go backwards; a jump of the gateway's clock cannot.
func (n *nemesis) mayFollow(before, next time.Time) bool {
	return next.After(before) || n.nodeClockJumped
}

// skew makes a process's clock jump twice, and waits each time until the process reports the new
// time.
func (n *nemesis) skew(t *testing.T, ctx context.Context, name string) {
	t.Helper()
	n.nodeClockJumped = n.nodeClockJumped || name != gatewayClock

	for range 2 {
		off := time.Duration(n.rng.Int64N(int64(clockBack))) * -1
		if n.rng.IntN(2) == 0 {
			off = time.Duration(n.rng.Int64N(int64(clockForward)))
		}
		n.setClock(t, name, off)
		testenv.Eventually(t, "the clock is wrong", func() error { return n.tells(ctx, name, off) })
		t.Logf("the clock of %s is off by %v", name, off.Round(time.Minute))
		n.advance(t, ctx, 50)
	}

	n.tookEffect()
}

func (n *nemesis) tells(ctx context.Context, name string, off time.Duration) error {
	d := n.gateway
	if name != gatewayClock {
		d = n.nodes[name]
	}
	return tells(ctx, d, off)
}

func tells(ctx context.Context, d *harness.Daemon, off time.Duration) error {
	began := time.Now().Round(0)
	status, err := d.Client.Status(ctx)
	if err != nil {
		return err
	}
	if got := status.Now.Sub(began); got < off-time.Second || got > off+time.Since(began)+time.Minute {
		return fmt.Errorf("off by %v, want %v", got, off)
	}
	return nil
}
