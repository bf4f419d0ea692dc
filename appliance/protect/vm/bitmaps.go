package vm

import (
	"context"
	"fmt"
	"hash/fnv"
	"slices"
	"strings"

	"github.com/weirstor/weir/appliance/machine/virt/qmp"
)

// bitmapName names the bitmap that marks the writes to d since a round. The name depends on the image, because libvirt
// gives the overlay of an external snapshot empty bitmaps with the names of the old ones. It depends on the disk's name,
// because two disks may swap their images.
func (c Config) bitmapName(d disk, round string) string {
	image := fnv.New32a()
	image.Write([]byte(d.Name + d.Image))
	return fmt.Sprintf("%s%s-%08x", c.prefix(), round, image.Sum32())
}

// changesBitmap names the disabled copy of a bitmap that is read over NBD.
func (c Config) changesBitmap() string { return c.prefix() + "changes" }

// persistent reports whether a new bitmap should be stored in the image. Reverting to an internal snapshot changes the
// disk without marking anything, and libvirt restarts QEMU for it, which discards a bitmap that is not stored.
func (d disk) persistent() bool { return d.Storable && !d.Snapshots }

// untracked returns why no bitmap marks all writes to d since a round, or "" if one does.
func (c Config) untracked(d disk, round string) string {
	named := func(name string) int {
		return slices.IndexFunc(d.Bitmaps, func(b bitmap) bool { return strings.HasPrefix(b.Name, name) })
	}
	i := named(c.bitmapName(d, round))
	switch {
	case round == "":
		return fmt.Sprintf("disk %s was last read in full while the VM was shut off, so it has no dirty bitmap", d.Name)
	case i < 0 && named(c.prefix()+round+"-") >= 0:
		return fmt.Sprintf("disk %s has a different image than before, for example after a snapshot", d.Name)
	case i < 0 && !d.Storable:
		return fmt.Sprintf("the VM was stopped, and the %s image of disk %s cannot store a dirty bitmap", d.Format, d.Name)
	case d.Snapshots && (i < 0 || d.Bitmaps[i].Persistent):
		return fmt.Sprintf("disk %s has internal snapshots, and may have been reverted to one", d.Name)
	case i < 0:
		return fmt.Sprintf("disk %s has lost its dirty bitmap, because QEMU ended abruptly or the image was replaced", d.Name)
	case d.Bitmaps[i].Inconsistent:
		return fmt.Sprintf("the dirty bitmap of disk %s is incomplete, because QEMU ended abruptly", d.Name)
	case !d.Bitmaps[i].Recording:
		return fmt.Sprintf("another program has disabled the dirty bitmap of disk %s", d.Name)
	}
	return ""
}

// startBitmaps removes this protection's bitmaps from the disks, except for the one of each disk's round in since, and
// adds those of a new round.
func (c Config) startBitmaps(ctx context.Context, h hypervisor, disks []disk, since []string, round string) error {
	for i, d := range disks {
		for _, b := range d.Bitmaps {
			if strings.HasPrefix(b.Name, c.prefix()) && b.Name != c.bitmapName(d, since[i]) {
				if err := removeBitmap(ctx, h, d.Node, b.Name); err != nil {
					return err
				}
			}
		}
		add := qmp.Args{"node": d.Node, "name": c.bitmapName(d, round), "persistent": d.persistent()}
		if err := h.monitor(ctx, "block-dirty-bitmap-add", add, nil); err != nil {
			return fmt.Errorf("disk %s: %w", d.Name, err)
		}
	}
	return nil
}

// exportChanges offers a copy of the bitmap of a round on the backup's NBD server, under the given export name.
func (c Config) exportChanges(ctx context.Context, h hypervisor, d disk, round, export string) error {
	err := h.monitor(ctx, "block-dirty-bitmap-add", qmp.Args{"node": d.Node, "name": c.changesBitmap(), "disabled": true}, nil)
	if err == nil {
		merge := qmp.Args{"node": d.Node, "target": c.changesBitmap(), "bitmaps": []string{c.bitmapName(d, round)}}
		err = h.monitor(ctx, "block-dirty-bitmap-merge", merge, nil)
	}
	if err == nil {
		add := qmp.Args{"type": "nbd", "id": export, "node-name": d.Node, "bitmaps": []string{c.changesBitmap()}, "name": export}
		err = h.monitor(ctx, "block-export-add", add, nil)
	}
	if err != nil {
		return fmt.Errorf("disk %s: %w", d.Name, err)
	}
	return nil
}

// removeBitmaps removes the bitmaps whose names start with prefix. It skips those that are stored in a backing image,
// which QEMU cannot change.
func removeBitmaps(ctx context.Context, h hypervisor, prefix string) error {
	nodes, err := blockNodes(ctx, h)
	if err != nil {
		return err
	}
	for _, n := range nodes {
		for _, b := range n.Bitmaps {
			if strings.HasPrefix(b.Name, prefix) && !(n.ReadOnly && b.Persistent) {
				if err := removeBitmap(ctx, h, n.Name, b.Name); err != nil {
					return err
				}
			}
		}
	}
	return nil
}

func removeBitmap(ctx context.Context, h hypervisor, node, name string) error {
	return h.monitor(ctx, "block-dirty-bitmap-remove", qmp.Args{"node": node, "name": name}, nil)
}
