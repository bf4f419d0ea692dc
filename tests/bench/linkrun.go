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

// logShrinks is the time after its last write at which a group has freed its log and its committed
// blocks.
const logShrinks = 75 * time.Second

// linkCost holds the bytes of one run of a workload.
type linkCost struct {
	changed       float64 // blocks of 4 KiB that differ after each step
	blocks, patch float64 // see imageChange.compressed and patchSize

	full        protectionCost // a VM with a disk of 500 GiB, with a local copy
	none, small protectionCost // the same VM without a local copy, and a VM with a disk of the file system's size
	variants    bool           // none and small are measured too
}

func (c linkCost) String() string {
	s := fmt.Sprintf("KiB changed %.0f, blocks with zstd %.0f, patch-from %.0f, Weir %.0f",
		c.changed/1024, c.blocks/1024, c.patch/1024, c.full.sent/1024)
	if c.variants {
		s += fmt.Sprintf(", without a copy %.0f, small disk %.0f; kept %.0f and %.0f", c.none.sent/1024, c.small.sent/1024, c.full.kept/1024, c.none.kept/1024)
	}
	return s
}

// protections returns the protections that the run measures.
func (c *linkCost) protections() []*protectionCost {
	if c.variants {
		return []*protectionCost{&c.full, &c.none, &c.small}
	}
	return []*protectionCost{&c.full}
}

// disks returns the disk size of each VM of the run.
func (c *linkCost) disks() map[string]string {
	sizes := map[string]string{}
	for _, p := range c.protections() {
		sizes[p.vm] = p.size
	}
	return sizes
}

// protectionCost is what one gateway has spent on one VM.
type protectionCost struct {
	daemon               *harness.Daemon
	vm, size, localCopy  string
	sent, received, kept float64
}

// run runs the workload on a file system in the file fs.img. After each step, it writes the changes
// to the VMs and makes a round.
func (w linkWorkload) run(ctx context.Context, o options, variants bool) (c linkCost, err error) {
	c = linkCost{
		variants: variants,
		full:     protectionCost{vm: "large", size: "500G", localCopy: api.LocalCopyFull},
		none:     protectionCost{vm: "large", size: "500G", localCopy: api.LocalCopyNone},
		small:    protectionCost{vm: "small", size: wireSize, localCopy: api.LocalCopyFull},
	}

	err = withVMBench(o, func(b *vmBench) error {
		load, err := b.prepareWorkload(ctx, w.open)
		if err != nil {
			return err
		}

		image := &imageChange{path: b.path("fs.img"), blocks: map[int64][]byte{}}
		if err := image.read(); err != nil {
			return err
		}
		if err := image.appendTo(b.path("old")); err != nil {
			return err
		}
		if err := c.protect(ctx, b, image); err != nil {
			return err
		}

		steps, err := load.Steps(ctx)
		for _, step := range steps {
			if err == nil && w.steps(step) {
				err = load.Run(ctx, step)
				if err == nil {
					err = c.step(ctx, b, image)
				}
			}
		}

		if err != nil {
			return err
		}

		shrunk := time.Now().Add(logShrinks)
		c.patch, err = patchSize(ctx, b.path("old"), b.path("changes"))
		if err != nil || !variants {
			return err
		}
		return cmp.Or(backoff.Sleep(ctx, time.Until(shrunk)), c.full.measureKept(ctx), c.none.measureKept(ctx))
	})
	return c, err
}

// prepareWorkload prepares the workload on a file system in the file fs.img.
func (b *vmBench) prepareWorkload(ctx context.Context, open newWorkload) (*wire.Workload, error) {
	root, err := harness.Root()
	if err != nil {
		return nil, err
	}
	if err := b.mount(ctx, b.path("fs.img"), wireSize); err != nil {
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

// protect starts the VMs with the image's content, and a gateway for each protection.
func (c *linkCost) protect(ctx context.Context, b *vmBench, image *imageChange) error {
	for vm, size := range c.disks() {
		if _, err := b.startVM(ctx, vm, size); err != nil {
			return err
		}
		if err := b.writeToVM(ctx, vm, image); err != nil {
			return err
		}
	}

	var pids []int
	for i, p := range c.protections() {
		var err error
		if p.daemon, err = b.up(ctx, fmt.Sprint("gateway-", i)); err != nil {
			return err
		}
		if err := b.protect(ctx, p.daemon, p.vm, "--local-copy", p.localCopy, "--every", "24h", "--compare-every", rareComparison); err != nil {
			return err
		}
		pids = append(pids, p.daemon.PID())
	}

	return awaitIdle(ctx, b.idle, pids...) // they scan their copies for the index
}

// step adds the costs of the changes since the last step.
func (c *linkCost) step(ctx context.Context, b *vmBench, image *imageChange) error {
	if err := image.read(); err != nil {
		return err
	}
	if err := image.appendTo(b.path("changes")); err != nil {
		return err
	}

	blocks, err := image.compressed(ctx)
	c.changed, c.blocks = c.changed+image.bytes(), c.blocks+blocks
	for vm := range c.disks() {
		if err == nil {
			err = b.writeToVM(ctx, vm, image)
		}
	}

	for _, p := range c.protections() {
		if err == nil {
			err = p.round(ctx)
		}
	}

	return err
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
