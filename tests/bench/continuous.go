package main

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/weirstor/weir/tests/harness"
	"github.com/weirstor/weir/tests/wire"
)

// measureContinuous runs the wire workload twice: with one epoch for each step, and with an epoch
// each second while the file system is synced each second, so that what a step writes is spread
// over epochs.
func measureContinuous(ctx context.Context, o options) (table string, err error) {
	var sent [2]map[string]float64
	var steps []string
	for i, epoch := range []string{"1h", "1s"} {
		err := onVolume(ctx, o, wireSize, epoch, func(d *harness.Daemon, mnt string) (err error) {
			steps, sent[i], err = sentBySteps(ctx, d, mnt, i == 1)
			return err
		})
		if err != nil {
			return "", fmt.Errorf("epochs of %s: %w", epoch, err)
		}
	}

	var sum [2]float64
	for _, step := range steps {
		fmt.Printf("%s  %.1f  %.1f\n", step, sent[0][step], sent[1][step])
		if step != wire.Incompressible {
			sum[0], sum[1] = sum[0]+sent[0][step], sum[1]+sent[1][step]
		}
	}

	return fmt.Sprintf("With a sync and an epoch each second, the sum is %.2f times as much (`go run ./tests/bench continuous`, %s).\n",
		sum[1]/sum[0], strings.TrimSuffix(machine(), ".")), nil
}

// sentBySteps runs all steps and returns the KiB sent for each.
func sentBySteps(ctx context.Context, d *harness.Daemon, mnt string, spread bool) (steps []string, sent map[string]float64, err error) {
	root, err := harness.Root()
	if err != nil {
		return nil, nil, err
	}

	w, err := wire.New(root, mnt)
	if err != nil {
		return nil, nil, err
	}
	if steps, err = w.Steps(ctx); err != nil {
		return nil, nil, err
	}
	if err := w.Prepare(ctx); err != nil {
		return nil, nil, err
	}
	defer func() { err = errors.Join(err, w.Stop(context.WithoutCancel(ctx))) }()

	if err := commitAll(ctx, d, mnt); err != nil {
		return nil, nil, err
	}

	if spread {
		stop := syncing(ctx, mnt)
		defer func() { err = errors.Join(err, stop()) }()
	}

	sent = make(map[string]float64)
	for _, step := range steps {
		if _, sent[step], err = measureStep(ctx, d, w, step); err != nil {
			return nil, nil, err
		}
	}

	return steps, sent, nil
}

// syncing syncs the file system at mnt each second until stop is called.
func syncing(ctx context.Context, mnt string) (stop func() error) {
	ctx, cancel := context.WithCancel(ctx)
	done := make(chan error, 1)
	go func() {
		tick := time.NewTicker(time.Second)
		defer tick.Stop()

		for {
			select {
			case <-ctx.Done():
				done <- nil
				return
			case <-tick.C:
			}
			if _, err := harness.Run(ctx, "sync", "-f", mnt); err != nil && ctx.Err() == nil {
				done <- err
				return
			}
		}
	}()

	return func() error {
		cancel()
		return <-done
	}
}
