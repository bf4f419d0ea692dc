package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
)

// The two fio jobs of the job "burst". The second one stays within the data of the first, so that nbdkit allocates no blocks.
var (
	burstCell      = cell{"burst", []string{"--rw=write", "--bs=1m", "--iodepth=4", "--size=512m", "--end_fsync=1"}}
	afterBurstCell = cell{"after the burst", []string{"--rw=randwrite", "--bs=4k", "--iodepth=1", "--fsync=1", "--size=512m"}}
)

// burstServer is one row of the job "burst". start starts the server with cached writes and an empty export in dir.
type burstServer struct {
	name  string
	start func(dir string) (uri string, stop func() error, err error)
}

// measureBurst measures synced writes of 4 KiB directly after a burst of large cached writes and a flush. Each run has a new server,
// so that Weir's log has to grow during the burst, as it does after an idle time.
func measureBurst(ctx context.Context, o options) (string, error) {
	weir := func(dir, arg string) (string, func() error, error) {
		d, err := weirUp(ctx, o, filepath.Join(dir, "weir"), arg)
		if err != nil {
			return "", nil, err
		}
		return uriOf(d), d.Kill, nil
	}
	servers := []burstServer{
		{"nbdkit file", func(dir string) (string, func() error, error) {
			p, err := peer(ctx, o, dir, "nbdkit file")
			if err != nil {
				return "", nil, err
			}
			return p.uri, p.stop, nil
		}},
		{"weir, replication off", func(dir string) (string, func() error, error) { return weir(dir, "--replication=off") }},
		{"weir, replicating the burst", func(dir string) (string, func() error, error) {
			return weir(dir, "--disk=v:raw:"+filepath.Join(dir, "weir.raw"))
		}},
	}
	figures := make([][]figure, len(servers))
	for range o.rounds {
		for i, s := range servers {
			rate, err := s.rateAfterBurst(ctx, o.seconds)
			if err != nil {
				return "", fmt.Errorf("%s: %w", s.name, err)
			}
			figures[i] = append(figures[i], figure{rate: rate})
		}
	}
	var b strings.Builder
	fmt.Fprintf(&b, "`go run ./tests/bench -seconds %d -rounds %d burst`, %s\n\n", o.seconds, o.rounds, machine())
	row(&b, []string{"after a burst", "synced writes a second", "÷ " + servers[0].name})
	b.WriteString("|---|---:|---:|\n")
	for i, s := range servers {
		relative := ""
		if i > 0 {
			relative = medianRatio(figures[i], figures[0])
		}
		row(&b, []string{s.name, spread("%.0f", column(figures[i], figure.getRate)), relative})
	}
	fmt.Print(b.String())
	return b.String(), nil
}

func (s burstServer) rateAfterBurst(ctx context.Context, seconds int) (rate float64, err error) {
	dir, err := os.MkdirTemp("", "weir-bench-")
	if err != nil {
		return 0, err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(dir)) }()
	uri, stop, err := s.start(dir)
	if err != nil {
		return 0, err
	}
	defer func() { err = errors.Join(err, stop()) }()
	if _, err := runFio(ctx, uri, burstCell, 0); err != nil {
		return 0, err
	}
	r, err := runFio(ctx, uri, afterBurstCell, seconds)
	return r.Write.IOPS, err
}
