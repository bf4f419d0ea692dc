package vm

import (
	"context"
	"fmt"
	"hash/fnv"
	"slices"
	"strings"

	"github.com/weirstor/weir/appliance/machine/virt/qmp"
)

// jobID names the nth backup job of a round. The IDs of one round sort in the order of its jobs.
func jobID(round string, n int) string { return fmt.Sprintf("%s-job%08d", round, n) }

// bitmapName names the bitmap that marks the writes to d since a job.
func (c Config) bitmapName(d disk, job string) string { return c.prefix() + job + d.bitmapSuffix() }

// bitmapSuffix depends on the disk's name, because a node may be given to another disk. It depends
// on the image, because a filter node keeps its bitmaps when the image below it is replaced.
func (d disk) bitmapSuffix() string {
	image := fnv.New32a()
	image.Write([]byte(d.Name + d.Image))
	return fmt.Sprintf("-%08x", image.Sum32())
}

// changesBitmap names the disabled copy of a bitmap that is read over NBD.
func (c Config) changesBitmap() string { return c.prefix() + "changes" }

// tracking returns the name of the bitmap that marks all writes to d since a job, or since the last
// job of a round. If there is none, it returns the reason. A bitmap lives only in QEMU's memory, so
// its existence proves that the image was open throughout.
func (c Config) tracking(d disk, since string) (name, untracked string) {
	var last bitmap
	for _, b := range d.Bitmaps {
		if since != "" && strings.HasPrefix(b.Name, c.prefix()+since) && !legacyBitmap.MatchString(b.Name) && b.Name > last.Name {
			last = b
		}
	}

	switch {
	case !strings.HasSuffix(last.Name, d.bitmapSuffix()):
		return "", fmt.Sprintf("disk %s has no dirty bitmap, because the VM was restarted, the disk has a different image, or Weir was upgraded", d.Name)
	case !last.Recording:
		return "", fmt.Sprintf("another program has disabled the dirty bitmap of disk %s", d.Name)
	}

	return last.Name, ""
}

// startBitmaps adds the bitmaps of a job to the disks, and removes those that track the writes
// since anything but the jobs and rounds in keep.
func (c Config) startBitmaps(ctx context.Context, h hypervisor, disks []disk, job string, keep []string) error {
	needed := []string{c.pausedBitmap()}
	for _, d := range disks {
		for _, since := range keep {
			name, _ := c.tracking(d, since)
			needed = append(needed, name)
		}
	}

	if err := removeTopBitmaps(ctx, h, c.prefix(), needed...); err != nil {
		return err
	}

	for _, d := range disks {
		if err := h.monitor(ctx, "block-dirty-bitmap-add", qmp.Args{"node": d.Node, "name": c.bitmapName(d, job)}, nil); err != nil {
			return fmt.Errorf("disk %s: %w", d.Name, err)
		}
	}

	return nil
}

// exportChanges offers a copy of a bitmap on the backup's NBD server, under the given export name.
func (c Config) exportChanges(ctx context.Context, h hypervisor, d disk, bitmap, export string) error {
	err := h.monitor(ctx, "block-dirty-bitmap-add", qmp.Args{
		"node":     d.Node,
		"name":     c.changesBitmap(),
		"disabled": true,
	}, nil)
	if err == nil {
		merge := qmp.Args{"node": d.Node, "target": c.changesBitmap(), "bitmaps": []string{bitmap}}
		err = h.monitor(ctx, "block-dirty-bitmap-merge", merge, nil)
	}

	if err == nil {
		add := qmp.Args{
			"type":      "nbd",
			"id":        export,
			"node-name": d.Node,
			"bitmaps":   []string{c.changesBitmap()},
			"name":      export,
		}
		err = h.monitor(ctx, "block-export-add", add, nil)
	}

	if err != nil {
		return fmt.Errorf("disk %s: %w", d.Name, err)
	}
	return nil
}

// removeBitmaps removes the bitmaps whose names start with prefix, except for those in keep. It
// also removes the legacy bitmaps that are stored in the VM's images, whoever owns them.
func removeBitmaps(ctx context.Context, h hypervisor, prefix string, keep ...string) error {
	nodes, err := blockNodes(ctx, h)
	if err != nil {
		return err
	}
	return removeBitmapsOf(ctx, h, nodes, prefix, keep...)
}

// removeTopBitmaps is removeBitmaps for the nodes to which the devices write. A snapshot moves
// bitmaps out of its reach, and holder.confirm removes those.
func removeTopBitmaps(ctx context.Context, h hypervisor, prefix string, keep ...string) error {
	nodes, err := topNodes(ctx, h)
	if err != nil {
		return err
	}
	return removeBitmapsOf(ctx, h, nodes, prefix, keep...)
}

func removeBitmapsOf(ctx context.Context, h hypervisor, nodes []blockNode, prefix string, keep ...string) (err error) {
	for _, n := range nodes {
		for _, b := range n.Bitmaps {
			remove := func() error {
				return h.monitor(ctx, "block-dirty-bitmap-remove", qmp.Args{"node": n.Name, "name": b.Name}, nil)
			}

			switch {
			case b.Persistent && legacyBitmap.MatchString(b.Name):
				err = ignoreRefusal(remove()) // QEMU cannot change a backing image
			case strings.HasPrefix(b.Name, prefix) && !slices.Contains(keep, b.Name):
				err = remove()
			}

			if err != nil {
				return err
			}
		}
	}

	return nil
}
