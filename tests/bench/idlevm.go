package main

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"strings"
	"time"

	"github.com/weirstor/weir/target/backoff"
)

const (
	idleVMs    = 8
	idleWindow = time.Minute // two rounds
)

// measureIdleVM measures what idle VMs with standby disks add to the costs of their host and of a
// node. The daemons' data is on a file system of its own, so that the written bytes include the
// journal. With WEIR_BINARY, it also measures an earlier release.
func measureIdleVM(ctx context.Context, o options) (string, error) {
	var added []idleCost
	err := withVMBench(o, func(b *vmBench) error {
		if err := b.mount(ctx, b.path("data.img"), "8G"); err != nil {
			return err
		}
		if err := os.Mkdir(b.path("mnt/standby"), 0o700); err != nil {
			return err
		}
		o.tempDir = b.path("mnt")
		return withTwoSites(ctx, o, nil, nil, func(s *twoSites) (err error) {
			added, err = b.idleVMCosts(ctx, s)
			return err
		})
	})
	if err != nil {
		return "", err
	}

	table := fmt.Sprintf("A day of an idle VM adds %s processor seconds at its host, and %s at the node\n(`go run ./tests/bench -rounds %d idle-vm`, %s).\n",
		spread("%.0f", each(added, func(c idleCost) float64 { return c.host })), spread("%.0f", each(added, func(c idleCost) float64 { return c.node })),
		o.rounds, strings.TrimSuffix(machine(), "."))

	fmt.Print(table)

	// The writes are too close to the noise to be published, but a regression would show in them.
	fmt.Printf("It adds %s GB of writes at both sites.\n", spread("%.2f", each(added, func(c idleCost) float64 { return c.bytes / 1e9 })))
	return table, nil
}

// idleVMCosts returns, for each round, the cost that one VM adds to the sites.
func (b *vmBench) idleVMCosts(ctx context.Context, s *twoSites) (added []idleCost, err error) {
	host := []int{s.gateway.PID()}
	if err := backoff.Sleep(ctx, b.idle); err != nil {
		return nil, err
	}

	base, err := b.dailyCost(ctx, host, s.node.PID())
	for i := 0; i < idleVMs && err == nil; i++ {
		var pid int
		vm := fmt.Sprint("vm", i)
		if pid, err = b.startVM(ctx, vm, "64M"); err == nil {
			host, err = append(host, pid), b.protect(ctx, s.gateway, vm, "--standby", b.path("mnt/standby"), "--compare-every", rareComparison)
		}
	}

	err = cmp.Or(err, backoff.Sleep(ctx, b.idle))
	for i := 0; i < b.rounds && err == nil; i++ {
		var c idleCost
		c, err = b.dailyCost(ctx, host, s.node.PID())
		added = append(added, idleCost{(c.host - base.host) / idleVMs, (c.node - base.node) / idleVMs, (c.bytes - base.bytes) / idleVMs})
	}

	return added, err
}

// idleCost holds processor seconds and written bytes.
type idleCost struct{ host, node, bytes float64 }

// dailyCost extrapolates the costs from idleWindow to a day.
func (b *vmBench) dailyCost(ctx context.Context, host []int, node int) (c idleCost, err error) {
	add := func(weight float64) error {
		atHost, hostErr := secondsWithChildren(host...)
		atNode, nodeErr := secondsWithChildren(node)
		written, err := deviceWritten(b.path("mnt"))
		c = idleCost{c.host + weight*atHost, c.node + weight*atNode, c.bytes + weight*float64(written)}
		return cmp.Or(hostErr, nodeErr, err)
	}
	const windows = float64(24 * time.Hour / idleWindow)
	err = cmp.Or(add(-windows), backoff.Sleep(ctx, idleWindow), add(windows))
	return c, err
}

// secondsWithChildren returns the processor time of the processes, and of their children that have
// ended.
func secondsWithChildren(pids ...int) (seconds float64, err error) {
	for _, pid := range pids {
		own, children, err := processorTime(pid)
		if err != nil {
			return 0, err
		}
		seconds += (own + children).Seconds()
	}
	return seconds, nil
}
