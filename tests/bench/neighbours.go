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

	"github.com/weirstor/weir/target/nbd/client"
)

// flood is the load of the noisy neighbour.
var flood = cell{"flood", []string{"--rw=write", "--bs=1m", "--iodepth=4", "--refill_buffers=1"}}

// fioStart is the time that fio needs to start writing. The small writes begin after this delay.
const fioStart = 300 * time.Millisecond

// neighbourhood is two exports on one disk.
type neighbourhood struct {
	flooded, flushed string // URIs
	stop             func() error
}

// measureNeighbours measures 4 KiB writes with a flush each, alone and beside a flood of large
// writes to another export.
func measureNeighbours(ctx context.Context, o options) (string, error) {
	var b strings.Builder
	fmt.Fprintf(&b, "`go run ./tests/bench -seconds %d -rounds %d neighbours`, %s\n\n", o.seconds, o.rounds, machine())
	row(&b, []string{"flushed 4 KiB writes", "alone, 1/s", "beside the flood, 1/s", "kept", "median, ms", "slowest, ms",
		"the flood beside them, MB/s", "alone, MB/s"})
	b.WriteString("|---" + strings.Repeat("|---:", 7) + "|\n")

	for _, writes := range []string{"stable", "cached"} {
		type setup struct{ name, volume string }
		setups := []setup{{"nbdkit file, " + writes, ""}, {"one group, " + writes, "db"}, {"two groups, " + writes, "other/db"}}
		setups = slices.DeleteFunc(setups, func(s setup) bool { return !strings.Contains(s.name, o.cells) })
		turns, err := takeTurns(o.rounds, len(setups), func(i int) ([]float64, error) { return neighbours(ctx, o, setups[i].volume, writes) })
		if err != nil {
			return "", fmt.Errorf("%s: %w", writes, err)
		}

		for i, s := range setups {
			line := []string{s.name}
			for column, format := range []string{"%.0f", "%.0f", "%.2f", "%.1f", "%.0f", "%.0f", "%.0f"} {
				line = append(line, spread(format, each(turns[i], func(figures []float64) float64 { return figures[column] })))
			}
			fmt.Println(strings.Join(line, "  "))
			row(&b, line)
		}
	}

	return b.String(), nil
}

// startNeighbourhood starts Weir with volume as a second volume, or two nbdkit servers if volume is
// "".
func startNeighbourhood(ctx context.Context, o options, dir, volume, writes string) (neighbourhood, error) {
	if volume != "" {
		d, err := weirUp(ctx, o, filepath.Join(dir, "weir"), "--writes", writes, "--volume", fmt.Sprintf("%s:%d", volume, exportBytes))
		if err != nil {
			return neighbourhood{}, err
		}
		return neighbourhood{uriOf(d), "nbd://" + d.Addresses.NBD + "/db", d.Kill}, nil
	}

	other, err := os.MkdirTemp(dir, "")
	if err != nil {
		return neighbourhood{}, err
	}

	flooded, err := peer(asDurableAs(writes, "nbdkit file"))(ctx, o, dir)
	if err != nil {
		return neighbourhood{}, err
	}

	flushed, err := peer("nbdkit file")(ctx, o, other)
	if err != nil {
		return neighbourhood{}, errors.Join(err, flooded.stop())
	}
	return neighbourhood{flooded.uri, flushed.uri, func() error { return errors.Join(flooded.stop(), flushed.stop()) }}, nil
}

// neighbours returns the figures of one turn, in the order of the table's columns.
func neighbours(ctx context.Context, o options, volume, writes string) (figures []float64, err error) {
	dir, err := os.MkdirTemp("", "weir-bench-")
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(dir)) }()

	n, err := startNeighbourhood(ctx, o, dir, volume, writes)
	if err != nil {
		return nil, err
	}
	defer func() { err = errors.Join(err, n.stop()) }()

	alone, err := flushedWrites(ctx, n.flushed, o.seconds)
	if err != nil {
		return nil, err
	}

	var flooding errgroup.Group
	var together fioResult
	flooding.Go(func() (err error) {
		together, err = runFio(ctx, n.flooded, flood, o.seconds)
		return err
	})

	time.Sleep(fioStart)
	beside, err := flushedWrites(ctx, n.flushed, o.seconds)
	if err = errors.Join(err, flooding.Wait()); err != nil {
		return nil, err
	}

	free, err := runFio(ctx, n.flooded, flood, o.seconds)
	rate := func(took []float64) float64 { return float64(len(took)) / float64(o.seconds) }
	return []float64{rate(alone), rate(beside), rate(beside) / rate(alone), median(beside), slices.Max(beside),
		together.Write.Bytes / 1e6, free.Write.Bytes / 1e6}, err
}

// flushedWrites repeatedly writes 4 KiB and flushes, and returns the duration of each pair in ms.
func flushedWrites(ctx context.Context, uri string, seconds int) (took []float64, err error) {
	at, err := client.ParseURI(uri)
	if err != nil {
		return nil, err
	}

	c, err := client.Open(ctx, at)
	if err != nil {
		return nil, err
	}
	defer c.Close()

	block, random := make([]byte, 4096), rand.NewChaCha8([32]byte{})
	for end := time.Now().Add(time.Duration(seconds) * time.Second); time.Now().Before(end); {
		_, _ = random.Read(block) // never fails
		began := time.Now()
		if err := errors.Join(c.WriteAt(block, rand.Int64N(exportBytes/4096)*4096, false), c.Flush()); err != nil {
			return nil, err
		}
		took = append(took, time.Since(began).Seconds()*1e3)
	}

	return took, nil
}
