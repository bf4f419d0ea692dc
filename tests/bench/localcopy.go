package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/zeebo/xxh3"
	"golang.org/x/sys/unix"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/machine/virt/qmp"
	"github.com/weirstor/weir/target/backoff"
	"github.com/weirstor/weir/target/nbd/client"
	"github.com/weirstor/weir/tests/harness"
	"github.com/weirstor/weir/tests/wire"
)

// measureLocalCopy runs workloads on the disk of a VM that two gateways protect, one with a local copy and one without. The disk has
// 500 GiB, so that the index of earlier content is as coarse as that of a real machine.
func measureLocalCopy(ctx context.Context, o options) (string, error) {
	var table strings.Builder
	fmt.Fprintf(&table, "`go run ./tests/bench local-copy`, %s\n\n", machine())
	row(&table, []string{"workload", "sent with a copy, KiB", "sent without, KiB", "ratio", "received without, KiB", "kept with a copy, MiB", "kept without, MiB"})
	table.WriteString("|---|---:|---:|---:|---:|---:|---:|\n")
	for _, w := range []struct {
		name string
		open func(root, dir string) (*wire.Workload, error)
	}{{"wire", wire.New}, {"night", wire.Night}, {"steady database", wire.Steady}} {
		if !strings.Contains(w.name, o.cells) {
			continue
		}
		err := withVMBench(o, func(b *vmBench) error {
			load, err := b.prepareWorkload(ctx, w.open)
			if err != nil {
				return err
			}
			full, none, err := b.runBothModes(ctx, load)
			stepRow(&table, w.name, full.sent, none.sent, none.sent/full.sent, none.received, full.kept, none.kept)
			return err
		})
		if err != nil {
			return "", fmt.Errorf("%s: %w", w.name, err)
		}
	}
	return table.String(), nil
}

// prepareWorkload starts a VM, and prepares the workload on a file system in the file fs.img.
func (b *vmBench) prepareWorkload(ctx context.Context, open func(root, dir string) (*wire.Workload, error)) (*wire.Workload, error) {
	if _, err := b.startVM(ctx, "vm", "500G"); err != nil {
		return nil, err
	}
	root, err := harness.Root()
	if err := cmp.Or(err, b.mount(ctx, b.path("fs.img"), wireSize)); err != nil {
		return nil, err
	}
	load, err := open(root, b.path("mnt"))
	if err != nil {
		return nil, err
	}
	b.cleanup = append(b.cleanup, func() error { return load.Stop(context.WithoutCancel(ctx)) })
	err = load.Prepare(ctx)
	if err == nil {
		_, err = harness.Run(ctx, "sync", "-f", load.Dir)
	}
	return load, err
}

// writeToVM writes the changed blocks of fs.img through QEMU, which tracks them as it would a guest's. written has their hashes.
// The disk cannot stay exported, because a round needs QEMU's only NBD server.
func (b *vmBench) writeToVM(ctx context.Context, written map[int64]uint64) (err error) {
	place := client.Place{Network: "unix", Address: b.path("nbd"), Export: "disk"}
	err = cmp.Or(b.monitor(ctx, "vm", "nbd-server-start", qmp.Args{"addr": qmp.Args{"type": "unix", "data": qmp.Args{"path": place.Address}}}),
		b.monitor(ctx, "vm", "block-export-add", qmp.Args{"type": "nbd", "id": "host", "node-name": "disk", "writable": true}))
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, b.monitor(ctx, "vm", "nbd-server-stop", nil)) }()
	disk, err := client.Open(ctx, place)
	if err != nil {
		return err
	}
	defer disk.Close()
	image, err := os.Open(b.path("fs.img"))
	if err != nil {
		return err
	}
	defer image.Close()
	buf := make([]byte, 64<<10)
	for off := int64(0); err == nil; off += int64(len(buf)) {
		if off, err = image.Seek(off, unix.SEEK_DATA); errors.Is(err, unix.ENXIO) {
			return disk.Flush()
		} else if err != nil {
			return err
		}
		off -= off % int64(len(buf))
		_, err = image.ReadAt(buf, off)
		if hash := xxh3.Hash(buf); err == nil && hash != written[off] {
			written[off], err = hash, disk.WriteAt(buf, off, false)
		}
	}
	return err
}

// copyCost is the cost of one mode: KiB on the link, and MiB in the group's directory.
type copyCost struct {
	daemon               *harness.Daemon
	sent, received, kept float64
}

func (b *vmBench) runBothModes(ctx context.Context, load *wire.Workload) (full, none copyCost, err error) {
	written := make(map[int64]uint64)
	if err := b.writeToVM(ctx, written); err != nil {
		return full, none, err
	}
	modes := map[string]*copyCost{api.LocalCopyFull: &full, api.LocalCopyNone: &none}
	for mode, c := range modes {
		if c.daemon, err = b.up(ctx, mode); err == nil {
			err = b.protect(ctx, c.daemon, "vm", "--local-copy", mode, "--every", "24h", "--compare-every", "8000h")
		}
		if err != nil {
			return full, none, err
		}
	}
	steps, err := load.Steps(ctx)
	err = cmp.Or(err, awaitIdle(ctx, b.idle, full.daemon.PID())) // it scans its copy for the index
	for _, step := range slices.DeleteFunc(steps, func(s string) bool { return s == wire.Incompressible || wire.IsUpdate(s) }) {
		if err == nil {
			err = cmp.Or(load.Run(ctx, step), b.writeToVM(ctx, written), full.round(ctx, step), none.round(ctx, step))
			fmt.Printf("after %s  %.0f  %.0f\n", step, full.sent, none.sent)
		}
	}
	if err == nil {
		err = cmp.Or(backoff.Sleep(ctx, b.idle), full.measureKept(ctx), none.measureKept(ctx)) // an idle log frees its space
	}
	return full, none, err
}

// round makes a recovery point, and adds its bytes on the link.
func (c *copyCost) round(ctx context.Context, step string) error {
	add := func(sign float64) error {
		status, err := c.daemon.Client.Status(ctx)
		for _, g := range status.Groups {
			if g.Name == "vm" {
				c.sent += sign * float64(g.Wire.SentBytes) / 1024
				c.received += sign * float64(g.Wire.ReceivedBytes) / 1024
			}
		}
		return err
	}
	before := add(-1)
	_, err := c.daemon.Client.CreateSnapshot(ctx, "vm", "step-"+step)
	return errors.Join(before, err, add(1))
}

func (c *copyCost) measureKept(ctx context.Context) error {
	out, err := harness.Run(ctx, "du", "-sk", filepath.Join(c.daemon.Data, "groups", "vm"))
	if err == nil {
		_, err = fmt.Sscan(out, &c.kept)
	}
	c.kept /= 1024
	return err
}
