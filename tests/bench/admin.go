package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/weirstor/weir/tests/harness"
)

// adminCells use small requests, for which the admin server's overhead is relatively largest.
var adminCells = []cell{
	{"randread 4k qd1", []string{"--rw=randread", "--bs=4k", "--iodepth=1"}},
	{"randwrite 4k qd1", []string{"--rw=randwrite", "--bs=4k", "--iodepth=1", "--refill_buffers=1"}},
	{"randwrite 4k qd32", []string{"--rw=randwrite", "--bs=4k", "--iodepth=32", "--refill_buffers=1"}},
}

const (
	adminLead   = 2 * time.Second        // warm-up before the first window
	adminSettle = 300 * time.Millisecond // pause before each window, while pages open or close
)

// watchedServer is a server under constant load whose admin pages and metrics are read only in some
// time windows.
type watchedServer struct {
	daemon *harness.Daemon
	self   *process
	data   string
}

// measureAdmin compares a server's CPU time per request with and without open admin pages and
// /metrics scrapes. The load runs continuously. Each round has four windows of o.seconds in the
// order with, without, without, with, so that drift affects both sides equally. Replication is off,
// because bursts of packaging would hide the difference.
func measureAdmin(ctx context.Context, o options) (table string, err error) {
	dir, err := os.MkdirTemp("", "weir-bench-")
	if err != nil {
		return "", err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(dir)) }()

	data := filepath.Join(dir, "weir")
	d, err := weirUp(ctx, o, data, "--replication", "off")
	if err != nil {
		return "", err
	}
	defer func() { err = errors.Join(err, d.Stop()) }()

	p := ours("weir", d, false)
	if err := fill(ctx, p); err != nil {
		return "", err
	}

	s := &watchedServer{daemon: d, self: p, data: data}
	var b strings.Builder
	fmt.Fprintf(&b, "`go run ./tests/bench -seconds %d -rounds %d admin`, %s\n\n", o.seconds, o.rounds, machine())
	row(&b, []string{"requests/s (server µs per request)", fmt.Sprintf("%d pages open, scraped each second", len(adminPages)), "not looked at",
		"CPU with ÷ without", "95 % interval", "pairs"})
	b.WriteString("|---|---:|---:|---:|---:|---:|\n")

	for _, k := range adminCells {
		if !strings.Contains(k.name, o.cells) {
			continue
		}

		with, without, err := s.compare(ctx, o, k, p.uri)
		if err != nil {
			return "", fmt.Errorf("%s: %w", k.name, err)
		}

		line := adminLine(k.name, with, without)
		row(&b, line)
		fmt.Println(strings.Join(line, "  "))

		if err := p.settle(ctx); err != nil {
			return "", err
		}
	}

	return b.String(), nil
}

func adminLine(name string, with, without []figure) []string {
	pairs := ratios(with, without, figure.getCPU)
	low, high := medianInterval(pairs)
	side := func(f []figure) string {
		return fmt.Sprintf("%.0f (%.2f)", median(each(f, figure.getRate)), median(each(f, figure.getCPU)))
	}
	return []string{name, side(with), side(without), spread("%.3f", pairs), fmt.Sprintf("%.3f to %.3f", low, high), fmt.Sprint(len(pairs))}
}

// compare runs fio across all windows. with[i] and without[i] are the results of adjacent windows.
func (s *watchedServer) compare(ctx context.Context, o options, k cell, uri string) (with, without []figure, err error) {
	window := time.Duration(o.seconds) * time.Second
	whole := adminLead + time.Duration(4*o.rounds)*(window+adminSettle+200*time.Millisecond)
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()

	ended := make(chan error, 1)
	go func() {
		_, err := runFio(ctx, uri, k, int(whole/time.Second)+1)
		ended <- err
	}()

	if err := sleep(ctx, adminLead); err != nil {
		return nil, nil, errors.Join(err, <-ended)
	}

	figures, err := takeTurns(2*o.rounds, 2, func(i int) (figure, error) { return s.window(ctx, i == 0, window) })
	if err != nil {
		cancel()
		return nil, nil, errors.Join(err, <-ended)
	}

	return figures[0], figures[1], <-ended
}

// window measures one time window. If look is set, the admin pages are open and the metrics are
// scraped.
func (s *watchedServer) window(ctx context.Context, look bool, long time.Duration) (f figure, err error) {
	if look {
		w, err := watchAdmin(ctx, "http://"+s.daemon.Addresses.Admin, s.data)
		if err != nil {
			return f, err
		}
		defer func() { err = errors.Join(err, w.close()) }()
	}

	if err := sleep(ctx, adminSettle); err != nil {
		return f, err
	}

	before, err := s.requests(ctx)
	if err != nil {
		return f, err
	}

	begin := time.Now()
	return s.self.watch(func() (float64, time.Duration, error) {
		if err := sleep(ctx, long); err != nil {
			return 0, 0, err
		}
		after, err := s.requests(ctx)
		return float64(after - before), time.Since(begin), err
	})
}

// requests returns the number of reads and writes that the volume has completed.
func (s *watchedServer) requests(ctx context.Context) (uint64, error) {
	v, err := s.daemon.Client.Volume(ctx, "v")
	return v.Host.ReadOps + v.Host.WriteOps, err
}

func sleep(ctx context.Context, d time.Duration) error {
	select {
	case <-ctx.Done():
		return ctx.Err()
	case <-time.After(d):
		return nil
	}
}
