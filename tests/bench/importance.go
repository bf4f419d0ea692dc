package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/weirstor/weir/target/nbd/client"
	"github.com/weirstor/weir/tests/harness"
)

const (
	slowLinkRate  = 20e6 / 8 // bytes per second
	firstCopies   = 8
	databaseBytes = 256 << 20
	databasePage  = 8 << 10
	lagSampleTime = 130 * time.Millisecond // does not fall into step with the epochs
)

// tagsIgnored treats every epoch as bulk data.
var tagsIgnored = classUse{
	name: "tags ignored",
	file: "replicate/importance.go",
	old:  "return bulk < max(",
	new:  "return false && bulk < max(",
}

// measureImportance measures the lag of a database that needs a third of a 20 Mbit/s limit, while
// other groups make their first copy.
func measureImportance(ctx context.Context, o options) (table string, err error) {
	dir, err := os.MkdirTemp("", "weir-bench-")
	if err != nil {
		return "", err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(dir)) }()

	root, err := harness.Root()
	if err != nil {
		return "", err
	}

	variant := filepath.Join(dir, "weir")
	if err := tagsIgnored.build(ctx, root, variant); err != nil {
		return "", err
	}

	var b strings.Builder
	fmt.Fprintf(&b, "`go run ./tests/bench -seconds %d importance`, %s\n\n", o.seconds, machine())
	row(&b, []string{"the database", "lag, median s", "95th percentile", "link used, %"})
	b.WriteString("|---|---:|---:|---:|\n")

	for _, c := range []struct {
		name, binary string
		copies       int
	}{{"alone", o.binary, 0}, {"beside eight first copies", o.binary, firstCopies}, {"the same with the tags ignored", variant, firstCopies}} {
		o.binary = c.binary

		err := withTwoSites(ctx, o, nil, []string{"--limit", "20Mbit", "--volume", fmt.Sprint("v:", databaseBytes)}, func(s *twoSites) error {
			for i := range c.copies {
				if err := startFirstCopy(ctx, o, s.gateway, i); err != nil {
					return err
				}
			}
			line, err := databaseLag(ctx, s.gateway, time.Now().Add(time.Duration(o.seconds)*time.Second))
			row(&b, append([]string{c.name}, line...))
			return err
		})
		if err != nil {
			return "", fmt.Errorf("%s: %w", c.name, err)
		}
	}

	fmt.Print(b.String())
	return b.String(), nil
}

// startFirstCopy lets a new group adopt an image of random data, which outlasts the run.
func startFirstCopy(ctx context.Context, o options, gateway *harness.Daemon, number int) error {
	name := fmt.Sprint("copy", number)
	image, err := os.Create(filepath.Join(filepath.Dir(gateway.Data), name))
	if err != nil {
		return err
	}

	_, err = io.CopyN(image, rand.NewChaCha8([32]byte{1, byte(number)}), int64(max(64, o.seconds))<<20)
	if err := errors.Join(err, image.Close()); err != nil {
		return err
	}
	if _, err := harness.Run(ctx, o.binary, "group", "create", name, "--data", gateway.Data); err != nil {
		return err
	}

	_, err = harness.Run(ctx, o.binary, "volume", "create", name, "--group", name, "--adopt", image.Name(), "--data", gateway.Data)
	return err
}

// databaseLag runs the database until end, and returns the cells of its row.
func databaseLag(ctx context.Context, gateway *harness.Daemon, end time.Time) ([]string, error) {
	var database errgroup.Group
	database.Go(func() error { return writePages(ctx, uriOf(gateway), end) })

	var lags, sent []float64
	var times []time.Time
	for ; len(times) < 2 || time.Now().Before(end); time.Sleep(lagSampleTime) {
		st, err := gateway.Client.Status(ctx)
		if err != nil {
			return nil, errors.Join(err, database.Wait())
		}

		var total uint64
		for _, g := range st.Groups {
			total += g.Wire.SentBytes
			if slices.Contains(g.Volumes, "v") {
				lags = append(lags, g.LagSeconds)
			}
		}

		sent, times = append(sent, float64(total)), append(times, time.Now())
	}

	slices.Sort(lags)
	last := len(times) - 1
	used := (sent[last] - sent[0]) / times[last].Sub(times[0]).Seconds() / slowLinkRate
	return []string{fmt.Sprintf("%.1f", median(lags)), fmt.Sprintf("%.1f", lags[len(lags)*95/100]), fmt.Sprintf("%.0f", 100*used)}, database.Wait()
}

// writePages writes scattered pages of random data at a third of the link's rate.
func writePages(ctx context.Context, uri string, end time.Time) error {
	at, err := client.ParseURI(uri)
	if err != nil {
		return err
	}

	c, err := client.Open(ctx, at)
	if err != nil {
		return err
	}
	defer c.Close()

	page, random := make([]byte, databasePage), rand.NewChaCha8([32]byte{})
	for due := time.Now(); due.Before(end); due = due.Add(3 * databasePage * time.Second / slowLinkRate) {
		time.Sleep(time.Until(due))
		_, _ = random.Read(page) // never fails
		if err := c.WriteAt(page, rand.Int64N(databaseBytes/databasePage)*databasePage, false); err != nil {
			return err
		}
	}

	if late := time.Since(end); late > time.Second {
		return fmt.Errorf("the gateway's disk is too slow for the database, which ended %v late", late)
	}
	return nil
}
