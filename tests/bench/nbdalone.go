package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"time"
)

// measureNBDAlone compares the bare NBD server with nbdkit's memory plugin and go-nbd's server, all
// on memory, with one connection and with four.
func measureNBDAlone(ctx context.Context, o options) (table string, err error) {
	dir, err := os.MkdirTemp("", "weir-bench-")
	if err != nil {
		return "", err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(dir)) }()

	servers, err := nbdServers(ctx, dir)
	defer func() { err = errors.Join(err, stopAll(servers)) }()

	if err != nil {
		return "", err
	}

	var names []string
	var jobs []cell
	for _, connections := range []int{1, 4} {
		for _, c := range slices.Concat(cells, []cell{{"randread 4k qd1", []string{"--rw=randread", "--bs=4k", "--iodepth=1"}}}) {
			if connections > 1 {
				c.name += ", 4 connections"
				c.args = append(slices.Clone(c.args), "--numjobs=4", "--group_reporting")
			}
			names, jobs = append(names, c.name), append(jobs, c)
		}
	}

	load := func(ctx context.Context, p *process, i int) (float64, time.Duration, error) {
		if p.name == "go-nbd" && strings.Contains(jobs[i].name, "fsync") {
			return 0, 0, errNoFlush
		}
		return fioLoad(ctx, p.uri, jobs[i], o.seconds)
	}

	return contest{command: "nbd-alone", servers: servers, cells: names, load: load, tolerant: true}.table(ctx, o)
}

// errNoFlush is why a server has no figure in some cells.
var errNoFlush = errors.New("the server has no flush")

func nbdServers(ctx context.Context, dir string) (all []*process, err error) {
	bare, err := buildTool(ctx, dir, ".", "./tests/bench/bare")
	if err != nil {
		return nil, err
	}

	peers, err := buildTool(ctx, dir, "tests/peers", ".")
	if err != nil {
		return nil, err
	}

	size := fmt.Sprint(exportBytes)
	for _, s := range []struct {
		name string
		argv func(addr, port string) []string
	}{
		{"weir bare", func(addr, _ string) []string { return []string{bare, "nbd", addr, size} }},
		{"nbdkit memory", func(_, port string) []string { return nbdkit(port, "memory", size) }},
		{"go-nbd", func(addr, _ string) []string { return []string{peers, "nbd", addr, size} }},
	} {
		addr, port, err := freePort()
		if err != nil {
			return all, err
		}

		p, err := startProcess(ctx, s.name, addr, s.argv(addr, port)...)
		if err != nil {
			return all, fmt.Errorf("start %s: %w", s.name, err)
		}

		all = append(all, p)
		p.uri = "nbd://" + addr + "/v"
		if err := fill(ctx, p); err != nil {
			return all, err
		}
	}

	return all, nil
}
