package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"

	"github.com/weirstor/weir/tests/harness"
	"github.com/weirstor/weir/tests/wire"
)

// measureNight counts the bytes sent for each step of the night workload, and compares them with zstd --patch-from
// between images of the volume. The flag "-cell weir" skips zstd.
func measureNight(ctx context.Context, o options) (table string, err error) {
	dir, err := os.MkdirTemp("", "weir-bench-")
	if err != nil {
		return "", err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(dir)) }()
	err = onVolume(ctx, o, "640M", "1h", func(d *harness.Daemon, mnt string) (err error) {
		table, err = nightTable(ctx, d, mnt, func() (float64, error) {
			if !strings.Contains("patch-from", o.cells) {
				return 0, nil
			}
			return patchFrom(ctx, "nbd://"+d.Addresses.NBD+"/v", dir)
		})
		return err
	})
	return table, err
}

func nightTable(ctx context.Context, d *harness.Daemon, mnt string, peer func() (float64, error)) (table string, err error) {
	root, err := harness.Root()
	if err != nil {
		return "", err
	}
	w, err := wire.Night(root, mnt)
	if err != nil {
		return "", err
	}
	steps, err := w.Steps(ctx)
	if err != nil {
		return "", err
	}
	if err := w.Prepare(ctx); err != nil {
		return "", err
	}
	defer func() { err = errors.Join(err, w.Stop(context.WithoutCancel(ctx))) }()
	if err := commitAll(ctx, d, mnt); err != nil {
		return "", err
	}
	if _, err := peer(); err != nil {
		return "", err
	}
	var b strings.Builder
	fmt.Fprintf(&b, "`go run ./tests/bench night`, %s\n\n", machine())
	row(&b, []string{"step", "host wrote, KiB", "on the wire, KiB", "patch-from, KiB"})
	b.WriteString("|---|---:|---:|---:|\n")
	var others, updates [3]float64
	for _, step := range steps {
		host, sent, err := measureStep(ctx, d, w, step)
		if err != nil {
			return "", err
		}
		patch, err := peer()
		if err != nil {
			return "", err
		}
		sum := &others
		if wire.IsUpdate(step) {
			sum = &updates
		}
		*sum = [3]float64{sum[0] + host, sum[1] + sent, sum[2] + patch}
		stepRow(&b, step, host, sent, patch)
	}
	stepRow(&b, "**sum of the numbered steps**", others[:]...)
	stepRow(&b, "**sum of the updates**", updates[:]...)
	return b.String(), nil
}

// patchFrom copies an export to dir, and returns the size in KiB of a zstd patch against the previous call's copy.
func patchFrom(ctx context.Context, export, dir string) (float64, error) {
	old, now, patch := filepath.Join(dir, "old"), filepath.Join(dir, "new"), filepath.Join(dir, "patch")
	if _, err := harness.Run(ctx, "nbdcopy", export, now); err != nil {
		return 0, err
	}
	if _, err := os.Stat(old); err != nil {
		return 0, os.Rename(now, old)
	}
	if _, err := harness.Run(ctx, "zstd", "-qf", "-9", "--long=31", "--patch-from="+old, "-o", patch, now); err != nil {
		return 0, err
	}
	info, err := os.Stat(patch)
	if err != nil {
		return 0, err
	}
	return float64(info.Size()) / 1024, os.Rename(now, old)
}
