package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"time"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/target/backoff"
	"github.com/weirstor/weir/tests/harness"
	"github.com/weirstor/weir/tests/wire"
)

// logShrinks is the time after its last write at which a group has freed its log and its committed blocks.
const logShrinks = 75 * time.Second

// linkCost holds the bytes of one run of a workload.
type linkCost struct {
	changed       float64 // blocks of 4 KiB that differ after each step
	blocks, patch float64 // see imageChange.compress

	// A VM with a disk of 500 GiB is protected with a local copy and without one. Another VM has a disk of the file system's size.
	full, none, small protectionCost
}

func (c linkCost) String() string {
	return fmt.Sprintf("KiB changed %.0f, blocks with zstd %.0f, patch-from %.0f, Weir %.0f, without a copy %.0f, small disk %.0f; kept %.0f and %.0f",
		c.changed/1024, c.blocks/1024, c.patch/1024, c.full.sent/1024, c.none.sent/1024, c.small.sent/1024, c.full.kept/1024, c.none.kept/1024)
}

// protectionCost is what one gateway has spent on one VM.
type protectionCost struct {
	daemon               *harness.Daemon
	vm                   string
	sent, received, kept float64
}

// run runs the workload on a file system in the file fs.img. After each step, it writes the changes to the VMs and makes a round.
func (w linkWorkload) run(ctx context.Context, o options) (c linkCost, err error) {
	err = withVMBench(o, func(b *vmBench) error {
		load, err := b.prepareWorkload(ctx, w.open)
		if err != nil {
			return err
		}
		image := &imageChange{path: b.path("fs.img"), dir: b.dir, blocks: map[int64][]byte{}}
		if err := cmp.Or(image.read(), b.protectThreeWays(ctx, &c, image, w.flags)); err != nil {
			return err
		}
		steps, err := load.Steps(ctx)
		for _, step := range steps {
			if err == nil && w.steps(step) {
				err = cmp.Or(load.Run(ctx, step), c.step(ctx, b, image))
			}
		}
		if err != nil {
			return err
		}
		return cmp.Or(backoff.Sleep(ctx, logShrinks), c.full.measureKept(ctx), c.none.measureKept(ctx))
	})
	return c, err
}

// prepareWorkload prepares the workload on a file system in the file fs.img.
func (b *vmBench) prepareWorkload(ctx context.Context, open newWorkload) (*wire.Workload, error) {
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

func (b *vmBench) protectThreeWays(ctx context.Context, c *linkCost, image *imageChange, flags []string) error {
	for vm, size := range map[string]string{"large": "500G", "small": wireSize} {
		if _, err := b.startVM(ctx, vm, size); err != nil {
			return err
		}
		if err := b.writeToVM(ctx, vm, image); err != nil {
			return err
		}
	}
	c.full.vm, c.none.vm, c.small.vm = "large", "large", "small"
	for p, mode := range map[*protectionCost]string{&c.full: api.LocalCopyFull, &c.none: api.LocalCopyNone, &c.small: api.LocalCopyFull} {
		var err error
		if p.daemon, err = b.up(ctx, p.vm+"-"+mode, flags...); err != nil {
			return err
		}
		if err := b.protect(ctx, p.daemon, p.vm, "--local-copy", mode, "--every", "24h", "--compare-every", "8000h"); err != nil {
			return err
		}
	}
	return awaitIdle(ctx, b.idle, c.full.daemon.PID(), c.small.daemon.PID()) // they scan their copies for the index
}

// step adds the costs of the changes since the last step.
func (c *linkCost) step(ctx context.Context, b *vmBench, image *imageChange) error {
	if err := cmp.Or(image.saveOld(), image.read()); err != nil {
		return err
	}
	blocks, patch, err := image.compress(ctx)
	c.changed, c.blocks, c.patch = c.changed+image.bytes(), c.blocks+blocks, c.patch+patch
	return cmp.Or(err, b.writeToVM(ctx, "large", image), b.writeToVM(ctx, "small", image), c.full.round(ctx), c.none.round(ctx), c.small.round(ctx))
}

// round makes a recovery point, and adds its bytes on the link.
func (c *protectionCost) round(ctx context.Context) error {
	add := func(sign float64) error {
		status, err := c.daemon.Client.Status(ctx)
		g, _ := status.Group(c.vm)
		c.sent, c.received = c.sent+sign*float64(g.Wire.SentBytes), c.received+sign*float64(g.Wire.ReceivedBytes)
		return err
	}
	before := add(-1)
	_, err := c.daemon.Client.CreateSnapshot(ctx, c.vm, fmt.Sprint("step-", time.Now().UnixMilli()))
	return errors.Join(before, err, add(1))
}

func (c *protectionCost) measureKept(ctx context.Context) error {
	out, err := harness.Run(ctx, "du", "-sB1", filepath.Join(c.daemon.Data, "groups", c.vm))
	if err == nil {
		_, err = fmt.Sscan(out, &c.kept)
	}
	return err
}
