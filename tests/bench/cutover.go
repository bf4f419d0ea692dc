package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/tests/harness"
)

const (
	cutoverLoad   = 8 * time.Second  // how long hosts write before the cutover starts
	followingTime = 10 * time.Minute // timeout for replicating the volume's initial content
)

// cutoverCase is a group that is cut over while hosts write to it.
type cutoverCase struct {
	name    string
	instant bool
	load    cell
}

var (
	steady       = cell{"steady", []string{"--rw=randwrite", "--bs=4k", "--iodepth=4", "--rate_iops=2000"}}
	cutoverCases = []cutoverCase{
		{"standby disk, 2,000 random writes of 4 KiB a second", false, steady},
		{"standby disk, random writes of 4 KiB as fast as they go", false, cells[1]},
		{"instant, 2,000 random writes of 4 KiB a second", true, steady},
	}
)

// measureCutover cuts groups over under load. It prints how long writes were paused, in total and
// by step, next to Weir's prior estimate.
func measureCutover(ctx context.Context, o options) (string, error) {
	var b strings.Builder
	fmt.Fprintf(&b, "`go run ./tests/bench -rounds %d cutover`, %s\n\n", o.rounds, machine())
	row(&b, []string{"cutover", "writes waited, ms", "catching up before that, ms"})
	b.WriteString("|---|---:|---:|\n")

	for _, c := range cutoverCases {
		if !strings.Contains(c.name, o.cells) {
			continue
		}

		var waited []float64
		steps := map[string][]float64{}
		var before []string
		for range o.rounds {
			plan, m, err := cutoverRun(ctx, o, c)
			if err != nil {
				return "", fmt.Errorf("%s: %w", c.name, err)
			}
			waited, before = append(waited, 1000*m.Downtime), append(before, plan.Time.Text())
			for _, s := range m.Steps {
				steps[s.Step] = append(steps[s.Step], 1000*s.Seconds)
			}
		}

		row(&b, []string{c.name, spread("%.0f", waited), spread("%.0f", steps["drain"])})
		fmt.Printf("%s: estimated %s; steps in ms: %v\n", c.name, strings.Join(before, "; "), steps)
	}

	fmt.Print(b.String())
	return b.String(), nil
}

// cutoverRun fills a volume, waits for it to replicate, and cuts it over under load. It also
// returns the estimate made just before the cutover.
func cutoverRun(ctx context.Context, o options, c cutoverCase) (plan api.MigrationPlan, m api.Migration, err error) {
	dir, err := os.MkdirTemp("", "weir-bench-")
	if err != nil {
		return plan, m, err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(dir)) }()

	disk, in := filepath.Join(dir, "disk.raw"), api.MigrationStart{}
	var args []string
	if c.instant {
		in = api.MigrationStart{Instant: true, Places: map[string]string{"v": disk}}
	} else {
		args = []string{"--disk", "v:raw:" + disk}
	}

	d, err := weirUp(ctx, o, filepath.Join(dir, "weir"), args...)
	if err != nil {
		return plan, m, err
	}
	defer func() { err = errors.Join(err, d.Stop()) }()

	s := ours("weir", d, true)
	if err := fill(ctx, s); err != nil {
		return plan, m, err
	}
	if _, err := d.Client.Wait(ctx, "v", followingTime, nil); err != nil {
		return plan, m, err
	}

	defer startLoad(ctx, s.uri, c.load)()
	return cutOver(ctx, d, in)
}

// startLoad has fio write to a volume that is about to be cut over, until stop is called.
func startLoad(ctx context.Context, uri string, load cell) (stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		_, _ = runFio(ctx, uri, load, 600) // fio fails when the cutover removes its volume
	}()

	return func() {
		cancel()
		<-ended
	}
}

func cutOver(ctx context.Context, d *harness.Daemon, in api.MigrationStart) (plan api.MigrationPlan, m api.Migration, err error) {
	if _, err := d.Client.StartMigration(ctx, "main", in); err != nil {
		return plan, m, err
	}

	select {
	case <-ctx.Done():
		return plan, m, ctx.Err()
	case <-time.After(cutoverLoad):
	}

	if m, err = d.Client.Migration(ctx, "main"); err != nil {
		return plan, m, err
	}
	if m.Cutover == nil {
		return plan, m, errors.New("the destination does not follow")
	}

	plan = *m.Cutover
	m, err = d.Client.Cutover(ctx, "main", nil)
	return plan, m, err
}
