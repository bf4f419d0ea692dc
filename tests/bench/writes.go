package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
)

// writeCells are the loads of job writes.
var writeCells = []cell{
	{"randwrite 4k qd1", []string{"--rw=randwrite", "--bs=4k", "--iodepth=1", "--refill_buffers=1"}},
	{"seq write 1m qd4", []string{"--rw=write", "--bs=1m", "--iodepth=4", "--refill_buffers=1", onePass}},
}

// measureWrites compares like with like: both servers sync each write before its answer, or both answer from the page cache. Weir
// replicates to a provider and a standby disk on the same machine meanwhile.
func measureWrites(ctx context.Context, o options) (string, error) {
	var b strings.Builder
	fmt.Fprintf(&b, "`go run ./tests/bench -seconds %d -rounds %d writes`, %s\n\n", o.seconds, o.rounds, machine())
	row(&b, []string{"requests/s (p99, µs)", "nbdkit file", "weir", "rate ÷ nbdkit file", "p99 ÷ nbdkit file"})
	b.WriteString("|---" + strings.Repeat("|---:", 4) + "|\n")
	for _, writes := range []string{"stable", "cached"} {
		for _, c := range writeCells {
			name := c.name + ", " + writes
			if !strings.Contains(name, o.cells) {
				continue
			}
			var rates, p99s [2][]float64
			for range o.rounds {
				pair, err := writeRound(ctx, o, c, writes)
				if err != nil {
					return "", err
				}
				for i, r := range pair {
					rates[i], p99s[i] = append(rates[i], r.Write.IOPS), append(p99s[i], r.Write.Latency.Percentile["99.000000"]/1e3)
				}
			}
			of := func(i int) string { return fmt.Sprintf("%.0f (%.0f)", median(rates[i]), median(p99s[i])) }
			by := func(v [2][]float64) string { return fmt.Sprintf("%.2f", median(v[1])/median(v[0])) }
			line := []string{name, of(0), of(1), by(rates), by(p99s)}
			fmt.Println(strings.Join(line, "  "))
			row(&b, line)
		}
	}
	return b.String(), nil
}

// writeRound runs c on a new nbdkit and then on a new Weir, each with an export that was never written.
func writeRound(ctx context.Context, o options, c cell, writes string) (pair [2]fioResult, err error) {
	dir, err := os.MkdirTemp("", "weir-bench-")
	if err != nil {
		return pair, err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(dir)) }()
	p, err := peer(ctx, dir, peerFor(writes))
	if err != nil {
		return pair, err
	}
	pair[0], err = runFio(ctx, p.uri, c, o.seconds)
	if err = errors.Join(err, p.stop()); err != nil {
		return pair, err
	}
	d, err := weirUp(ctx, o, filepath.Join(dir, "weir"), "--writes", writes, "--disk", "v:raw:"+filepath.Join(dir, "weir.raw"))
	if err != nil {
		return pair, err
	}
	pair[1], err = runFio(ctx, uriOf(d), c, o.seconds)
	return pair, errors.Join(err, d.Kill())
}

// peerFor names the nbdkit that answers writes as Weir does with that setting.
func peerFor(writes string) string {
	if writes == "cached" {
		return "nbdkit file"
	}
	return "nbdkit file, synced"
}
