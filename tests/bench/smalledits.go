package main

import (
	"bufio"
	"bytes"
	"context"
	"encoding/binary"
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

// The load of the job "small-edits".
const (
	editPageBytes = 8 << 10
	editBytes     = 16
	editedPages   = 1 << 16
	editDepth     = 32 // writes in flight
)

// editResult holds the figures of one binary in one round.
type editResult struct {
	rate          float64 // pages a second, until the standby disk has them
	gateway, node float64 // microseconds of processor time for each page
}

// measureSmallEdits changes a few bytes in random pages of a full volume, as fast as the gateway
// accepts them. It compares this tree with the newest release, both with default settings.
func measureSmallEdits(ctx context.Context, o options) (string, error) {
	released, err := harness.NewestRelease().Build(ctx, os.Stderr)
	if err != nil {
		return "", err
	}

	binaries := []string{o.binary, released}
	var b strings.Builder
	fmt.Fprintf(&b, "`go run ./tests/bench -rounds %d small-edits`, %s\n\n", o.rounds, machine())
	head(&b, "volume and measure", "result", "÷ "+releaseName)

	for _, gib := range []int64{1, 10} {
		name := fmt.Sprintf("%d GiB", gib)
		if !strings.Contains(name, o.cells) {
			continue
		}

		o.export = gib << 30
		results, err := takeTurns(o.rounds, len(binaries), func(i int) (editResult, error) {
			o.binary = binaries[i]
			return editRound(ctx, o)
		})
		if err != nil {
			return "", fmt.Errorf("%s: %w", name, err)
		}

		line := func(measure string, get func(editResult) float64) {
			row(&b, []string{name + ": " + measure, spread("%.0f", each(results[0], get)), ratio(results[0], results[1], get)})
		}

		line("pages a second at the standby disk", func(r editResult) float64 { return r.rate })
		line("gateway, µs a page", func(r editResult) float64 { return r.gateway })
		line("node, µs a page", func(r editResult) float64 { return r.node })
	}

	fmt.Print(b.String())
	return b.String(), nil
}

// editRound fills a volume on new daemons, edits it, and checks the standby disk.
func editRound(ctx context.Context, o options) (r editResult, err error) {
	dir, err := os.MkdirTemp("", "weir-bench-")
	if err != nil {
		return r, err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(dir)) }()

	standby := filepath.Join(dir, "standby.raw")
	pages := rand.New(rand.NewPCG(1, 1)).Perm(int(o.export / editPageBytes))[:editedPages]
	flags := []string{fmt.Sprint("--volume=v:", o.export), "--disk=v:raw:" + standby}
	err = withTwoSites(ctx, o, nil, flags, func(s *twoSites) (err error) {
		host, err := client.Dial(s.gateway.Addresses.NBD, "v")
		if err != nil {
			return err
		}
		defer func() { err = errors.Join(err, host.Close()) }()

		if err := fillPages(host, o.export); err != nil {
			return err
		}
		if r, err = s.timeEdits(ctx, host, pages); err != nil {
			return err
		}
		return checkPages(standby, o.export, pages)
	})
	return r, err
}

// timeEdits takes the rate when the standby disk has the edits, and the processor time when the
// gateway's base has them too.
func (s *twoSites) timeEdits(ctx context.Context, host *client.Client, pages []int) (editResult, error) {
	gateway, node := &process{pid: s.gateway.PID()}, &process{pid: s.node.PID()}
	awaitStandby := waitFor(ctx, s.gateway)
	if err := errors.Join(awaitStandby(), settled(ctx, s.gateway, false)); err != nil {
		return editResult{}, err
	}

	var ofNode figure
	ofGateway, err := gateway.watch(func() (_ float64, took time.Duration, err error) {
		ofNode, err = node.watch(func() (float64, time.Duration, error) {
			began := time.Now()
			if err := writeEdits(host, pages); err != nil {
				return 0, 0, err
			}
			if err := awaitStandby(); err != nil {
				return 0, 0, err
			}
			took = time.Since(began)
			return editedPages, took, settled(ctx, s.gateway, false)
		})
		return editedPages, took, err
	})
	return editResult{rate: ofNode.rate, gateway: ofGateway.cpu, node: ofNode.cpu}, err
}

// pageContent fills p with a page before or after its edit. Half of each sector is random, and the
// other half is zero.
func pageContent(p []byte, page int, edited bool) {
	source := rand.NewPCG(1, uint64(page))
	randomize := func(b []byte) {
		for ; len(b) > 0; b = b[8:] {
			binary.LittleEndian.PutUint64(b, source.Uint64())
		}
	}

	clear(p)
	for sector := range slices.Chunk(p, 512) {
		randomize(sector[:256])
	}

	if edited {
		at := source.Uint64() % (editPageBytes - editBytes)
		randomize(p[at:][:editBytes])
	}
}

// fillPages writes the unedited pages of a volume of the given size.
func fillPages(host *client.Client, size int64) error {
	p := make([]byte, 4<<20)
	for off := 0; off < int(size); off += len(p) {
		for at := 0; at < len(p); at += editPageBytes {
			pageContent(p[at:][:editPageBytes], (off+at)/editPageBytes, false)
		}
		if err := host.WriteAt(p, int64(off), false); err != nil {
			return err
		}
	}
	return host.Flush()
}

func writeEdits(host *client.Client, pages []int) error {
	var writers errgroup.Group
	for part := range slices.Chunk(pages, len(pages)/editDepth) {
		writers.Go(func() error {
			p := make([]byte, editPageBytes)
			for _, page := range part {
				pageContent(p, page, true)
				if err := host.WriteAt(p, int64(page)*editPageBytes, false); err != nil {
					return err
				}
			}
			return nil
		})
	}

	return errors.Join(writers.Wait(), host.Flush())
}

// checkPages compares a disk of the given size with the content that the host has written.
func checkPages(path string, size int64, edited []int) error {
	f, err := os.Open(path)
	if err != nil {
		return err
	}
	defer f.Close()

	edited = slices.Sorted(slices.Values(edited))
	disk := bufio.NewReaderSize(f, 1<<20)
	got, want := make([]byte, editPageBytes), make([]byte, editPageBytes)
	for page := range int(size / editPageBytes) {
		if _, err := io.ReadFull(disk, got); err != nil {
			return err
		}
		_, isEdited := slices.BinarySearch(edited, page)
		pageContent(want, page, isEdited)
		if !bytes.Equal(got, want) {
			return fmt.Errorf("page %d of the standby disk differs from the host's", page)
		}
	}

	return nil
}
