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

// The load of the job "scattered-load". The host stays at most loadBatchesAhead batches ahead of
// the standby disk. An unlimited host would fill the volume with changes, which are then no longer
// scattered.
const (
	loadBatchBlocks  = 8192
	loadBatchesAhead = 4
	loadDepth        = 16 // writes in flight
	loadDivisor      = 3  // one block in this many changes
)

// measureScatteredLoad keeps a gateway and a node busy with scattered changes. It compares their
// processor time with nbdkit's for the same writes, and their rate with that of plain writes to a
// file. Each turn changes a third of the blocks on a new server.
func measureScatteredLoad(ctx context.Context, o options) (string, error) {
	o.export = o.imageMiB << 20
	if least := int64(loadDivisor) * loadBatchBlocks * leaf.BlockSize; o.export < least {
		return "", fmt.Errorf("-image-mib must be at least %d", least>>20)
	}

	var b strings.Builder
	fmt.Fprintf(&b, "`go run ./tests/bench -rounds %d -image-mib %d scattered-load`, %s\n\n", o.rounds, o.imageMiB, machine())
	head(&b, "content", "gateway, µs a block", "node", "nbdkit file", "processor time ÷ nbdkit's", "blocks a second at the standby disk",
		"plain writes", "rate ÷ plain writes", "bytes on the link for a block")

	order := rand.Perm(int(o.export / leaf.BlockSize))
	blocks := order[:len(order)/loadDivisor/loadBatchBlocks*loadBatchBlocks]
	for _, content := range scatteredContents {
		if !strings.Contains(content.name, o.cells) {
			continue
		}

		batches := makeBatches(blocks, content.change)
		contenders := []func(context.Context, options, [][]blockWrite) (loadResult, error){loadWeir, loadNbdkit}
		turns, err := takeTurns(o.rounds, len(contenders), func(i int) (loadResult, error) { return contenders[i](ctx, o, batches) })
		if err != nil {
			return "", fmt.Errorf("%s: %w", content.name, err)
		}

		weir, plain := turns[0], turns[1]
		serverCPU := func(r loadResult) float64 { return r.server.cpu }
		rate := func(r loadResult) float64 { return r.rate }
		row(&b, []string{content.name,
			spread("%.0f", each(weir, serverCPU)),
			spread("%.0f", each(weir, func(r loadResult) float64 { return r.node.cpu })),
			spread("%.0f", each(plain, serverCPU)),
			ratio(weir, plain, func(r loadResult) float64 { return r.server.cpu + r.node.cpu }),
			spread("%.0f", each(weir, rate)),
			spread("%.0f", each(plain, rate)),
			ratio(weir, plain, rate),
			spread("%.0f", each(weir, func(r loadResult) float64 { return r.wireBytes }))})
	}

	fmt.Print(b.String())
	return b.String(), nil
}

// loadResult holds the figures of one turn.
type loadResult struct {
	server, node figure
	rate         float64 // blocks per second at the standby disk, or of plain writes
	wireBytes    float64 // for each block
}

func loadWeir(ctx context.Context, o options, batches [][]blockWrite) (r loadResult, err error) {
	err = withTempDir("", func(dir string) error {
		flags := []string{"--writes=cached", fmt.Sprintf("--volume=v:%d", o.export), "--disk=v:raw:" + filepath.Join(dir, "standby.raw")}
		return withTwoSites(ctx, o, nil, flags, func(s *twoSites) (err error) {
			if err := fillScattered(s.gateway.Addresses.NBD, o.export); err != nil {
				return err
			}
			if err := errors.Join(waitFor(ctx, s.gateway)(), awaitIdle(ctx, o.idle, s.gateway.PID(), s.node.PID())); err != nil {
				return err
			}
			r, err = s.load(ctx, o, batches)
			return err
		})
	})
	return r, err
}

// loadNbdkit takes the processor time from nbdkit, and the rate from plain writes to its file.
func loadNbdkit(ctx context.Context, o options, batches [][]blockWrite) (r loadResult, err error) {
	err = withTempDir("", func(dir string) (err error) {
		p, err := peer("nbdkit file")(ctx, o, dir)
		if err != nil {
			return err
		}
		defer func() { err = errors.Join(err, p.stop()) }()

		if err := fillScattered(p.addr, o.export); err != nil {
			return err
		}

		r.server, err = p.watch(func() (float64, time.Duration, error) {
			return writeBatches(p.addr, batches, func() error { return nil })
		})
		if err != nil {
			return err
		}

		r.rate, err = plainWrites(filepath.Join(dir, peerFile), batches)
		return err
	})
	return r, err
}

// blockWrite is the new content of one block.
type blockWrite struct {
	off  int64
	data []byte
}

// makeBatches prepares the writes in advance, so that generating their content takes no time from
// the servers.
func makeBatches(blocks []int, change func(p []byte, block int)) [][]blockWrite {
	writes := make([]blockWrite, len(blocks))
	for i, block := range blocks {
		writes[i] = blockWrite{int64(block) * leaf.BlockSize, make([]byte, leaf.BlockSize)}
		change(writes[i].data, block)
	}
	return slices.Collect(slices.Chunk(writes, loadBatchBlocks))
}

// load writes the batches through the gateway. The rate is taken when the standby disk has them,
// and the processor time when both daemons are idle.
func (s *twoSites) load(ctx context.Context, o options, batches [][]blockWrite) (r loadResult, err error) {
	gateway, node := &process{pid: s.gateway.PID()}, &process{pid: s.node.PID()}
	before, err := take(ctx, s.gateway)
	if err != nil {
		return r, err
	}

	r.server, err = gateway.watch(func() (blocks float64, took time.Duration, err error) {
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

	r.rate = r.node.rate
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

// writeBatches writes and flushes one batch after the other. After each it calls wait in the
// background. It returns the number of blocks, and the time until the last wait has returned.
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

// plainWrites returns the blocks per second at which a file takes the batches, with one fdatasync
// for each.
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
