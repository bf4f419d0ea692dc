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
	row(&b, []string{"requests/s (p99, µs)", "nbdkit file", "weir", "weir, replication off", "rate ÷ nbdkit file", "p99 ÷ nbdkit file"})
	b.WriteString("|---" + strings.Repeat("|---:", 5) + "|\n")
	for _, writes := range []string{"stable", "cached"} {
		for _, c := range writeCells {
			name := c.name + ", " + writes
			if !strings.Contains(name, o.cells) {
				continue
			}
			var rates, p99s [3][]float64
			for range o.rounds {
				results, err := writeRound(ctx, o, c, writes)
				if err != nil {
					return "", err
				}
				for i, r := range results {
					rates[i], p99s[i] = append(rates[i], r.Write.IOPS), append(p99s[i], r.Write.Latency.Percentile["99.000000"]/1e3)
				}
			}
			of := func(i int) string { return fmt.Sprintf("%.0f (%.0f)", median(rates[i]), median(p99s[i])) }
			by := func(v [3][]float64) string { return fmt.Sprintf("%.2f", median(v[1])/median(v[0])) }
			line := []string{name, of(0), of(1), of(2), by(rates), by(p99s)}
			fmt.Println(strings.Join(line, "  "))
			row(&b, line)
		}
	}
	return b.String(), nil
}

// writeRound runs c on a new nbdkit and on a new Weir with and without replication, each with an export that was never written.
func writeRound(ctx context.Context, o options, c cell, writes string) (results [3]fioResult, err error) {
	dir, err := os.MkdirTemp("", "weir-bench-")
	if err != nil {
		return results, err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(dir)) }()
	p, err := peer(ctx, dir, peerFor(writes))
	if err != nil {
		return results, err
	}
	results[0], err = runFio(ctx, p.uri, c, o.seconds)
	if err = errors.Join(err, p.stop()); err != nil {
		return results, err
	}
	for i, arg := range []string{"--disk=v:raw:" + filepath.Join(dir, "weir.raw"), "--replication=off"} {
		if err := errors.Join(os.RemoveAll(dir), os.Mkdir(dir, 0o700)); err != nil { // with what the server before left to be written
			return results, err
		}
		d, err := weirUp(ctx, o, filepath.Join(dir, "weir"), "--writes", writes, arg)
		if err != nil {
			return results, err
		}
		results[1+i], err = runFio(ctx, uriOf(d), c, o.seconds)
		if err = errors.Join(err, d.Kill()); err != nil {
			return results, err
		}
	}
	return results, nil
}

// peerFor names the nbdkit that answers writes as Weir does with that setting.
func peerFor(writes string) string {
	if writes == "cached" {
		return "nbdkit file"
	}
	return "nbdkit file, synced"
}
