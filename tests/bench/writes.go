package main

import (
	"context"
	"fmt"
	"path/filepath"
	"strings"
	"time"
)

// writeCells are the loads of job writes.
var writeCells = []cell{
	{"randwrite 4k qd1", []string{"--rw=randwrite", "--bs=4k", "--iodepth=1", "--refill_buffers=1"}},
	// This imitates a database: requests keep arriving while the disk is busy, and the blocks are
	// not adjacent.
	{"randwrite 4k qd16, 1500/s over 256 GiB", []string{"--rw=randwrite", "--bs=4k", "--iodepth=16", "--refill_buffers=1", "--rate_iops=1500", fmt.Sprint("--size=", writesExportBytes)}},
	{"seq write 1m qd4", []string{"--rw=write", "--bs=1m", "--iodepth=4", "--refill_buffers=1", onePass}},
}

// writesExportBytes is the size of the exports of job writes; most cells use the first GiB.
const writesExportBytes = 256 << 30

// measureWrites compares Weir with nbdkit at equal durability: either both sync each write before
// acknowledging it, or both acknowledge from the page cache. Weir replicates to a provider and a
// standby disk on the same machine. Their files are on the same disk, or in memory to simulate a
// separate disk.
func measureWrites(ctx context.Context, o options) (string, error) {
	o.export = writesExportBytes
	var b strings.Builder
	fmt.Fprintf(&b, "`go run ./tests/bench -seconds %d -rounds %d writes`, %s\n\n", o.seconds, o.rounds, machine())
	head(&b, "load and server", "requests/s", "÷ nbdkit file", "during the load ÷ nbdkit file", "p99, µs", "p99 ÷ nbdkit file")

	for _, writes := range []string{"stable", "cached"} {
		for _, c := range writeCells {
			if !strings.Contains(c.name+", "+writes, o.cells) {
				continue
			}

			results, err := writeTurns(ctx, o, c, writes)
			if err != nil {
				return "", err
			}

			for _, r := range results {
				line := []string{c.name + ", " + writes + ": " + r[0].server, spread("%.0f", each(r, writeResult.getRate)),
					ratio(r, results[0], writeResult.getRate), ratio(r, results[0], writeResult.getHostRate),
					spread("%.0f", each(r, writeResult.getP99)), ratio(r, results[0], writeResult.getP99)}
				fmt.Println(strings.Join(line, "  "))
				row(&b, line)
			}
		}
	}

	return b.String(), nil
}

// writeResult is one turn of the job "writes".
type writeResult struct {
	figure
	server string
	p99    float64 // µs
}

func (r writeResult) getP99() float64 { return r.p99 }

// writeTurns runs c on nbdkit and on each kind of Weir. Each turn has a new server, with an export
// that was never written.
func writeTurns(ctx context.Context, o options, c cell, writes string) ([][]writeResult, error) {
	starters := []starter{peer(asDurableAs(writes, "nbdkit file")), weirReplicating(writes), weirAlone(writes)}
	return takeTurns(o.rounds, len(starters)+1, func(i int) (result writeResult, err error) {
		measure := func(p *process) (err error) {
			result.server = p.name
			result.figure, err = p.turn(ctx, func() (float64, time.Duration, error) {
				r, err := runFio(ctx, p.uri, c, o.seconds)
				result.p99 = r.Write.Latency.Percentile["99.000000"] / 1e3
				requests, took := r.done()
				return requests, took, err
			})
			return err
		}

		if i < len(starters) {
			err = withServer(ctx, o, starters[i], measure)
		} else {
			err = withNodeInMemory(ctx, o, writes, measure)
		}

		return result, err
	})
}

// withNodeInMemory calls use with a gateway whose node stores its files in memory, so that only the
// gateway uses the disk.
func withNodeInMemory(ctx context.Context, o options, writes string, use func(*process) error) error {
	return withTempDir("/dev/shm", func(dir string) error {
		o.nodeDir = dir
		flags := []string{"--writes", writes, "--volume", fmt.Sprint("v:", o.export), "--disk=v:raw:" + filepath.Join(dir, "weir.raw")}
		return withTwoSites(ctx, o, nil, flags, func(s *twoSites) error {
			if _, err := s.gateway.Client.Wait(ctx, "v", time.Minute, nil); err != nil {
				return err
			}
			return use(ours("weir, node in memory", s.gateway, true))
		})
	})
}
