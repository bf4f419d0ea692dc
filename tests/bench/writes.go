package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"
)

// writeCells are the loads of job writes.
var writeCells = []cell{
	{"randwrite 4k qd1", []string{"--rw=randwrite", "--bs=4k", "--iodepth=1", "--refill_buffers=1"}},
	// This imitates a database: requests keep arriving while the disk is busy, and the blocks are not adjacent.
	{"randwrite 4k qd16, 1500/s over 256 GiB", []string{"--rw=randwrite", "--bs=4k", "--iodepth=16", "--refill_buffers=1", "--rate_iops=1500", fmt.Sprint("--size=", writesExportBytes)}},
	{"seq write 1m qd4", []string{"--rw=write", "--bs=1m", "--iodepth=4", "--refill_buffers=1", onePass}},
}

// writesExportBytes is the size of the exports of job writes; most cells use the first GiB.
const writesExportBytes = 256 << 30

// measureWrites compares Weir with nbdkit at equal durability: either both sync each write before acknowledging it, or
// both acknowledge from the page cache. Weir replicates to a provider and a standby disk on the same machine. Their files
// are on the same disk, or in memory to simulate a separate disk.
func measureWrites(ctx context.Context, o options) (string, error) {
	o.export = writesExportBytes
	var b strings.Builder
	fmt.Fprintf(&b, "`go run ./tests/bench -seconds %d -rounds %d writes`, %s\n\n", o.seconds, o.rounds, machine())
	row(&b, []string{"requests/s (p99, µs)", "nbdkit file", "weir", "weir, replication off", "weir, node in memory", "rate ÷ nbdkit file", "p99 ÷ nbdkit file"})
	b.WriteString("|---" + strings.Repeat("|---:", 6) + "|\n")
	for _, writes := range []string{"stable", "cached"} {
		for _, c := range writeCells {
			name := c.name + ", " + writes
			if !strings.Contains(name, o.cells) {
				continue
			}
			var rates, p99s [4][]float64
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
			by := func(v [4][]float64) string { return fmt.Sprintf("%.2f", median(v[1])/median(v[0])) }
			line := []string{name, of(0), of(1), of(2), of(3), by(rates), by(p99s)}
			fmt.Println(strings.Join(line, "  "))
			row(&b, line)
		}
	}
	return b.String(), nil
}

// writeRound runs c on a new nbdkit and on a new Weir of each kind, each with an export that was never written.
func writeRound(ctx context.Context, o options, c cell, writes string) (results [4]fioResult, err error) {
	dir, err := os.MkdirTemp("", "weir-bench-")
	if err != nil {
		return results, err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(dir)) }()
	p, err := peer(ctx, o, dir, peerFor(writes))
	if err != nil {
		return results, err
	}
	results[0], err = runFio(ctx, p.uri, c, o.seconds)
	if err = errors.Join(err, p.stop()); err != nil {
		return results, err
	}
	for i, arg := range []string{"--disk=v:raw:" + filepath.Join(dir, "weir.raw"), "--replication=off"} {
		if err := errors.Join(os.RemoveAll(dir), os.Mkdir(dir, 0o700)); err != nil { // also drops the previous server's dirty pages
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
	results[3], err = besideNodeInMemory(ctx, o, c, writes)
	return results, err
}

// besideNodeInMemory runs c on a gateway whose node stores its files in memory, so that only the gateway uses the disk.
func besideNodeInMemory(ctx context.Context, o options, c cell, writes string) (r fioResult, err error) {
	if o.nodeDir, err = os.MkdirTemp("/dev/shm", "weir-bench-"); err != nil {
		return r, err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(o.nodeDir)) }()
	flags := []string{"--writes", writes, "--volume", fmt.Sprint("v:", o.export), "--disk=v:raw:" + filepath.Join(o.nodeDir, "weir.raw")}
	err = withTwoSites(ctx, o, nil, flags, func(s *twoSites) (err error) {
		if _, err := s.gateway.Client.Wait(ctx, "v", time.Minute, nil); err != nil {
			return err
		}
		r, err = runFio(ctx, uriOf(s.gateway), c, o.seconds)
		return err
	})
	return r, err
}

// peerFor returns the name of the nbdkit configuration that has the same durability as Weir's write mode.
func peerFor(writes string) string {
	if writes == "cached" {
		return "nbdkit file"
	}
	return "nbdkit file, synced"
}
