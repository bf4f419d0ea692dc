package main

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"time"

	"github.com/weirstor/weir/intercept/leaf"
	"github.com/weirstor/weir/tests/harness"
)

// pointCell is a read of a snapshot or of its clone.
type pointCell struct {
	cell
	export string
	cold   bool // the page cache has none of the files, and the cell reads a fixed amount
}

func pointCells() (list []pointCell) {
	for _, c := range []cell{
		{"randread 4k qd1", []string{"--rw=randread", "--bs=4k", "--iodepth=1", "--io_size=64m"}},
		{"randread 4k qd32", []string{"--rw=randread", "--bs=4k", "--iodepth=32", "--io_size=128m"}},
		{"seq read 128k qd8", []string{"--rw=read", "--bs=128k", "--iodepth=8", "--io_size=1024m"}},
	} {
		timed := c.args[:len(c.args)-1]
		list = append(list,
			pointCell{cell{"point, " + c.name, timed}, "v@recent", false},
			pointCell{cell{"clone, " + c.name, timed}, "v@copy", false},
			pointCell{cell{"point, nothing cached, " + c.name, c.args}, "v@recent", true})
	}

	return list
}

// measurePointRead reads a snapshot and a clone of it, after which one block in 32 has changed.
// nbdkit serves the standby disk.
func measurePointRead(ctx context.Context, o options) (table string, err error) {
	dir, err := os.MkdirTemp("", "weir-bench-")
	if err != nil {
		return "", err
	}
	defer func() { err = errors.Join(err, os.RemoveAll(dir)) }()

	disk := filepath.Join(dir, "standby.raw")
	d, err := weirUp(ctx, o, filepath.Join(dir, "weir"), "--disk=v:raw:"+disk)
	if err != nil {
		return "", err
	}
	defer func() { err = errors.Join(err, d.Kill()) }()

	if err := makeRecentPoint(ctx, o, d); err != nil {
		return "", err
	}

	addr, port, err := freePort()
	if err != nil {
		return "", err
	}

	file, err := startProcess(ctx, "nbdkit file", addr, nbdkit(port, "--readonly", "file", disk)...)
	if err != nil {
		return "", err
	}
	defer func() { err = errors.Join(err, file.stop()) }()

	list := pointCells()
	c := contest{command: "point-read", servers: []*process{{name: "weir", addr: d.Addresses.NBD, pid: d.PID()}, file}}
	for _, k := range list {
		c.cells = append(c.cells, k.name)
	}

	c.load = func(ctx context.Context, p *process, i int) (float64, time.Duration, error) {
		prepare, seconds := readAll, o.seconds
		if list[i].cold {
			prepare, seconds = dropCached, 0
		}
		if err := eachFile(dir, prepare); err != nil {
			return 0, 0, err
		}
		return fioLoad(ctx, fmt.Sprintf("nbd://%s/%s", p.addr, list[i].export), list[i].cell, seconds)
	}

	return c.table(ctx, o)
}

// makeRecentPoint fills the volume, creates the snapshot "recent" and its clone "copy", and changes
// the volume further.
func makeRecentPoint(ctx context.Context, o options, d *harness.Daemon) error {
	if err := fillScattered(d.Addresses.NBD, o.export); err != nil {
		return err
	}
	for _, args := range [][]string{{"snapshot", "create", "v@recent"}, {"snapshot", "serve", "v@recent", "--writable", "--name", "copy"}} {
		if _, err := harness.Run(ctx, append([]string{o.binary, "--data", d.Data}, args...)...); err != nil {
			return err
		}
	}
	batches := makeBatches(rand.Perm(exportBytes / leaf.BlockSize)[:scatteredBlocks], otherRows)
	_, _, err := writeBatches(d.Addresses.NBD, batches, waitFor(ctx, d))
	return errors.Join(err, awaitIdle(ctx, o.idle, d.PID()))
}
