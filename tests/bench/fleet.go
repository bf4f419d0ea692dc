package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/weirstor/weir/admin/calls"
	"github.com/weirstor/weir/admin/client"
	"github.com/weirstor/weir/target/backoff"
	"github.com/weirstor/weir/tests/harness"
)

const fleetPollPause = 3 * time.Second

// measureFleet runs a site of 40 machines beside one of 400 for -seconds, and compares their costs.
func measureFleet(ctx context.Context, o options) (string, error) {
	var costs [2]fleetCost
	var table string
	err := withFleet(ctx, o, 40, func(small *fleet) error {
		return withFleet(ctx, o, 400, func(large *fleet) error {
			fmt.Println("all first copies are complete")
			var g errgroup.Group
			for i, f := range []*fleet{small, large} {
				g.Go(func() error { return costs[i].measure(ctx, f, time.Duration(o.seconds)*time.Second) })
			}
			if err := g.Wait(); err != nil {
				return err
			}
			table = fleetTable(o, &costs)
			fmt.Print(table)
			return nil
		})
	})
	return table, err
}

func fleetTable(o options, costs *[2]fleetCost) string {
	var b strings.Builder
	fmt.Fprintf(&b, "`go run ./tests/bench -seconds %d fleet`, %s\n\n", o.seconds, machine())
	row(&b, []string{"measure", "40 machines", "400 machines"})
	b.WriteString("|---|---:|---:|\n")
	line := func(name string, of func(*fleetCost) string) { row(&b, []string{name, of(&costs[0]), of(&costs[1])}) }
	line("largest gateway, MiB: at half time; at the end", func(c *fleetCost) string { return c.gateways.memory() })
	line("largest node, MiB: at half time; at the end", func(c *fleetCost) string { return c.nodes.memory() })

	line("processor s per machine and day: gateway; three nodes", func(c *fleetCost) string {
		return fmt.Sprintf("%.0f; %.0f", c.gateways.cpu.Seconds()/c.machineDays, c.nodes.cpu.Seconds()/c.machineDays)
	})

	line("status of a gateway, ms: median; 99th percentile", func(c *fleetCost) string { return medianAndTail(c.gatewayStatus) })
	line("status of a node, ms", func(c *fleetCost) string { return medianAndTail(c.nodeStatus) })
	line("list of all machines at a node, ms", func(c *fleetCost) string { return medianAndTail(c.list) })
	line("highest age of a machine's newest point, s", func(c *fleetCost) string { return fmt.Sprintf("%.0f", c.pointAge) })
	line("polls that failed", func(c *fleetCost) string { return fmt.Sprint(c.failed) })
	return b.String()
}

// fleetCost holds the figures of one site.
type fleetCost struct {
	gateways, nodes                 daemonCost
	machineDays                     float64
	gatewayStatus, nodeStatus, list []float64 // ms
	pointAge                        float64   // seconds
	failed                          int       // polls
}

func (c *fleetCost) measure(ctx context.Context, f *fleet, period time.Duration) error {
	began := time.Now()
	for half := range 3 {
		for i := 0; time.Since(began) < period*time.Duration(half)/2; i++ {
			if err := c.poll(ctx, f, i); err != nil {
				c.failed++
				fmt.Println("a poll has failed:", err)
			}
			if err := backoff.Sleep(ctx, fleetPollPause); err != nil {
				return err
			}
		}

		if err := errors.Join(c.gateways.note(f.gateways), c.nodes.note(f.nodes)); err != nil {
			return err
		}
	}

	c.machineDays = float64(len(f.machines)) * time.Since(began).Hours() / 24
	return nil
}

// poll asks one gateway and one node for their state.
func (c *fleetCost) poll(ctx context.Context, f *fleet, turn int) error {
	gateway, node := f.gateways[turn%len(f.gateways)].Client, f.nodes[turn%len(f.nodes)].Client
	last := time.Now()
	lap := func(list *[]float64) {
		*list, last = append(*list, 1000*time.Since(last).Seconds()), time.Now()
	}

	status, gatewayErr := gateway.Status(ctx)
	lap(&c.gatewayStatus)
	_, nodeErr := node.Status(ctx)
	lap(&c.nodeStatus)
	_, listErr := client.Do(ctx, node, calls.ListMachines, calls.None{})
	lap(&c.list)

	for _, g := range status.Groups {
		if g.Protection != nil {
			c.pointAge = max(c.pointAge, g.Protection.PointAge)
		}
	}

	return errors.Join(gatewayErr, nodeErr, listErr)
}

func medianAndTail(v []float64) string {
	sorted := slices.Sorted(slices.Values(v))
	return fmt.Sprintf("%.0f; %.0f", median(v), sorted[(len(v)-1)*99/100])
}

// daemonCost is the cost of the daemons of one role.
type daemonCost struct {
	start, cpu time.Duration // processor time of all at the first note, and since then
	resident   []int64       // MiB of the largest at each note
}

func (c *daemonCost) note(daemons []*harness.Daemon) error {
	var total time.Duration
	var most int64
	for _, d := range daemons {
		cpu, cpuErr := (&process{pid: d.PID()}).cpu()
		kib, err := procNumber(d.PID(), "status", "VmRSS:")
		if err := errors.Join(cpuErr, err); err != nil {
			return err
		}
		total, most = total+cpu, max(most, kib>>10)
	}

	if c.resident == nil {
		c.start = total
	}

	c.cpu, c.resident = total-c.start, append(c.resident, most)
	return nil
}

func (c *daemonCost) memory() string { return fmt.Sprintf("%d; %d", c.resident[1], c.resident[2]) }
