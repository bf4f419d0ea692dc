package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
)

// latencyCell writes 4 KiB at queue depth 1, 4000 times a second. Every server can sustain this
// rate, and it is too low to make background work yield to the frontends, so that work runs
// concurrently with the writes.
var latencyCell = cell{"randwrite 4k qd1, 4000/s", []string{"--rw=randwrite", "--bs=4k", "--iodepth=1", "--rate_iops=4000", "--refill_buffers=1"}}

// latencyModes select the background work that runs during the writes. The first mode is the
// baseline.
var latencyModes = []struct {
	name string
	args func(dir string) []string
}{
	{"no sealing, replication off", func(string) []string { return []string{"--replication", "off", "--epoch", "1h"} }},
	{"an epoch each second and destage, replication off", func(string) []string { return []string{"--replication", "off", "--epoch", "1s"} }},
	{"an epoch each second, packaged, replicated, on a disk", func(dir string) []string {
		return []string{"--epoch", "1s", "--disk", "v:raw:" + filepath.Join(dir, "weir.raw")}
	}},
}

var percentiles = []string{"50.000000", "99.000000", "99.900000"}

// measureLatency measures the latency of a 4 KiB write during sealing, destaging and packaging.
func measureLatency(ctx context.Context, o options) (string, error) {
	var b strings.Builder
	fmt.Fprintf(&b, "`go run ./tests/bench -seconds %d -rounds %d latency`, %s\n\n", o.seconds, o.rounds, machine())
	row(&b, []string{latencyCell.name, "median, µs", "p99, µs", "p99.9, µs", "p99 ÷ that without sealing"})
	b.WriteString("|---|---:|---:|---:|---:|\n")

	took, err := takeTurns(o.rounds, len(latencyModes), func(mode int) ([3]float64, error) { return latencyRun(ctx, o, mode) })
	if err != nil {
		return "", err
	}

	for i, m := range latencyModes {
		line := []string{m.name}
		for k := range percentiles {
			line = append(line, spread("%.0f", each(took[i], func(p [3]float64) float64 { return p[k] })))
		}
		row(&b, append(line, ratio(took[i], took[0], func(p [3]float64) float64 { return p[1] })))
	}

	fmt.Print(b.String())
	return b.String(), nil
}

// latencyRun measures one mode on a server of its own and returns the percentiles in µs.
func latencyRun(ctx context.Context, o options, mode int) (took [3]float64, err error) {
	dir, err := os.MkdirTemp("", "weir-bench-")
	if err != nil {
		return took, err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(dir)) }()

	d, err := weirUp(ctx, o, filepath.Join(dir, "weir"), latencyModes[mode].args(dir)...)
	if err != nil {
		return took, err
	}
	defer func() { err = errors.Join(err, d.Stop()) }()

	r, err := runFio(ctx, uriOf(d), latencyCell, o.seconds)
	for k, p := range percentiles {
		took[k] = r.Write.Latency.Percentile[p] / 1000
	}

	return took, err
}
