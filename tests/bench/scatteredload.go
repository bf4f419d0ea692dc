package main

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/target/nbd/client"
	"github.com/weirstor/weir/tests/harness"
)

// The load of the job "scattered-load". The host stays at most loadBatchesAhead batches ahead of the standby disk. An unlimited
// host would fill the volume with changes, which are then no longer scattered.
const (
	loadBatchBlocks  = 8192
	loadBatchesAhead = 4
	loadDepth        = 16 // writes in flight
)

// measureScatteredLoad keeps a gateway and a node busy with scattered changes. It compares their processor time with nbdkit's for
// the same writes, and their rate with that of plain writes to a file. Each content changes another third of the blocks once.
func measureScatteredLoad(ctx context.Context, o options) (string, error) {
	o.export = o.imageMiB << 20
	if least := int64(len(scatteredContents)) * loadBatchBlocks * leaf.BlockSize; o.export < least {
		return "", fmt.Errorf("-image-mib must be at least %d", least>>20)
	}
	results := make([][]loadResult, len(scatteredContents))
	for range o.rounds {
		if err := loadRound(ctx, o, results); err != nil {
			return "", err
		}
	}
	var b strings.Builder
	fmt.Fprintf(&b, "`go run ./tests/bench -rounds %d -image-mib %d scattered-load`, %s\n\n", o.rounds, o.imageMiB, machine())
	row(&b, []string{"content", "gateway, µs a block", "node", "nbdkit file", "processor time ÷ nbdkit's", "blocks a second at the standby disk",
		"plain writes", "rate ÷ plain writes", "bytes on the link for a block"})
	b.WriteString("|---" + strings.Repeat("|---:", 8) + "|\n")
	for i, list := range results {
		if len(list) == 0 {
			continue
		}
		of := func(format string, get func(loadResult) float64) string {
			var v []float64
			for _, r := range list {
				v = append(v, get(r))
			}
			return fmt.Sprintf(format, median(v))
		}
		row(&b, []string{scatteredContents[i].name,
			of("%.0f", func(r loadResult) float64 { return r.gateway.cpu }),
			of("%.0f", func(r loadResult) float64 { return r.node.cpu }),
			of("%.0f", func(r loadResult) float64 { return r.nbdkit.cpu }),
			of("%.1f", func(r loadResult) float64 { return (r.gateway.cpu + r.node.cpu) / r.nbdkit.cpu }),
			of("%.0f", func(r loadResult) float64 { return r.node.rate }),
			of("%.0f", func(r loadResult) float64 { return r.plainRate }),
			of("%.2f", func(r loadResult) float64 { return r.node.rate / r.plainRate }),
			of("%.0f", func(r loadResult) float64 { return r.wireBytes })})
	}
	fmt.Print(b.String())
	return b.String(), nil
}

// loadResult holds the figures of one content in one round. The rate of node is that of the whole path.
type loadResult struct {
	gateway, node, nbdkit figure
	plainRate             float64 // blocks per second
	wireBytes             float64 // for each block
}

// loadRound runs each content on new servers, and appends to results.
func loadRound(ctx context.Context, o options, results [][]loadResult) (err error) {
	dir, err := os.MkdirTemp("", "weir-bench-")
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(dir)) }()
	file, err := peer(ctx, o, dir, "nbdkit file")
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, file.stop()) }()
	flags := []string{"--writes=cached", fmt.Sprintf("--volume=v:%d", o.export), "--disk=v:raw:" + filepath.Join(dir, "standby.raw")}
	return withTwoSites(ctx, o, nil, flags, func(s *twoSites) error {
		if err := errors.Join(fillScattered(file.addr, o.export), fillScattered(s.gateway.Addresses.NBD, o.export)); err != nil {
			return err
		}
		if err := errors.Join(waitFor(ctx, s.gateway)(), awaitIdle(ctx, o.idle, s.gateway.PID(), s.node.PID())); err != nil {
			return err
		}
		order := rand.Perm(int(o.export / leaf.BlockSize))
		share := len(order) / len(scatteredContents) / loadBatchBlocks * loadBatchBlocks
		for i, content := range scatteredContents {
			if !strings.Contains(content.name, o.cells) {
				continue
			}
			batches := makeBatches(order[i*share:][:share], content.change)
			r, err := s.load(ctx, o, batches)
			if err != nil {
				return err
			}
			if r.nbdkit, err = file.watch(func() (float64, time.Duration, error) {
				return writeBatches(file.addr, batches, func() error { return nil })
			}); err != nil {
				return err
			}
			if r.plainRate, err = plainWrites(filepath.Join(dir, "nbdkit-file.raw"), batches); err != nil {
				return err
			}
			results[i] = append(results[i], r)
		}
		return nil
	})
}

// blockWrite is the new content of one block.
type blockWrite struct {
	off  int64
	data []byte
}

// makeBatches prepares the writes in advance, so that generating their content takes no time from the servers.
func makeBatches(blocks []int, change func(p []byte, block int)) [][]blockWrite {
	writes := make([]blockWrite, len(blocks))
	for i, block := range blocks {
		writes[i] = blockWrite{int64(block) * leaf.BlockSize, make([]byte, leaf.BlockSize)}
		change(writes[i].data, block)
	}
	return slices.Collect(slices.Chunk(writes, loadBatchBlocks))
}

// load writes the batches through the gateway. The rate is taken when the standby disk has them, and the processor time when both
// daemons are idle.
func (s *twoSites) load(ctx context.Context, o options, batches [][]blockWrite) (r loadResult, err error) {
	gateway, node := &process{pid: s.gateway.PID()}, &process{pid: s.node.PID()}
	before, err := take(ctx, s.gateway)
	if err != nil {
		return r, err
	}
	r.gateway, err = gateway.watch(func() (blocks float64, took time.Duration, err error) {
		r.node, err = node.watch(func() (float64, time.Duration, error) {
			if blocks, took, err = writeBatches(s.gateway.Addresses.NBD, batches, waitFor(ctx, s.gateway)); err != nil {
				return 0, 0, err
			}
			return blocks, took, awaitIdle(ctx, o.idle, gateway.pid, node.pid)
		})
		return blocks, took, err
	})
	if err != nil {
		return r, err
	}
	after, err := take(ctx, s.gateway)
	r.wireBytes = float64(after.group.Wire.SentBytes-before.group.Wire.SentBytes) / float64(len(batches)*loadBatchBlocks)
	return r, err
}

// waitFor returns a function that waits until the standby disk has all writes to the volume so far.
func waitFor(ctx context.Context, d *harness.Daemon) func() error {
	return func() error {
		_, err := d.Client.Wait(ctx, "v", 0, nil)
		return err
	}
}

// writeBatches writes and flushes one batch after the other. After each it calls wait in the background. It returns the number of
// blocks, and the time until the last wait has returned.
func writeBatches(addr string, batches [][]blockWrite, wait func() error) (blocks float64, took time.Duration, err error) {
	host, err := client.Dial(addr, "v")
	if err != nil {
		return 0, 0, err
	}
	defer func() { err = errors.Join(err, host.Close()) }()
	var waits errgroup.Group
	waits.SetLimit(loadBatchesAhead - 1)
	began := time.Now()
	for _, batch := range batches {
		var writers errgroup.Group
		for part := range slices.Chunk(batch, len(batch)/loadDepth) {
			writers.Go(func() error {
				for _, w := range part {
					if err := host.WriteAt(w.data, w.off, false); err != nil {
						return err
					}
				}
				return nil
			})
		}
		if err = errors.Join(writers.Wait(), host.Flush()); err != nil {
			break
		}
		waits.Go(wait)
	}
	err = errors.Join(err, waits.Wait())
	return float64(len(batches) * loadBatchBlocks), time.Since(began), err
}

// plainWrites returns the blocks per second at which a file takes the batches, with one fdatasync for each.
func plainWrites(path string, batches [][]blockWrite) (rate float64, err error) {
	f, err := os.OpenFile(path, os.O_WRONLY, 0)
	if err != nil {
		return 0, err
	}
	defer func() { err = errors.Join(err, f.Close()) }()
	began := time.Now()
	for _, batch := range batches {
		for _, w := range batch {
			if _, err := f.WriteAt(w.data, w.off); err != nil {
				return 0, err
			}
		}
		if err := f.Sync(); err != nil {
			return 0, err
		}
	}
	return float64(len(batches)*loadBatchBlocks) / time.Since(began).Seconds(), nil
}
