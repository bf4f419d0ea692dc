package vms

import (
	"context"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/protect/vm"
	"github.com/weirstor/weir/appliance/transfer/vmrestore"
	"github.com/weirstor/weir/intercept"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/replicate/blockdiff"
	"github.com/weirstor/weir/replicate/blocksync"
)

// similarDisks is the group.Similar of an adoption. It prefers the hashes of this gateway's outdated copy of the machine, which cost
// no read, to the VM's images. It is not stored, so an adoption that a restart has interrupted fetches all hashes.
type similarDisks struct {
	machine string
	old     map[ident.VolumeID]*intercept.OldLeaves
	vm      *vm.Config       // nil if the images are not to be read
	image   *vmrestore.Image // of the latest Find
}

// openSimilar must be called before the outdated copy is deleted.
func (s *Service) openSimilar(machine string, a *adoption) *similarDisks {
	d := &similarDisks{machine: machine, old: map[ident.VolumeID]*intercept.OldLeaves{}}
	if s.proc.InPair() { // it fetches the content
		return d
	}
	if g, err := s.groups.Find(machine); err == nil {
		for _, v := range g.Path.Volumes() {
			if old, err := intercept.OpenOldLeaves(s.proc.Files.FS(), g.Home.Dir(), v.ID()); err == nil {
				d.old[v.ID()] = old
			}
		}
	}
	// At the standby site the hashes cross no link, and a restore must not wait for a read of the images that it replaces.
	g, _, _ := s.groups.Cluster.LatestOf(a.Group)
	if c, err := s.configOf(a.VM); err == nil && g.GetMachine().GetLive() == nil && !a.ForRestore {
		c.UUID, d.vm = a.UUID, &c
	}
	return d
}

func (d *similarDisks) Find(ctx context.Context, v intercept.OriginVolume) (_ blocksync.Local, ok bool) {
	d.closeImage()
	if old := d.old[v.ID]; old != nil && old.Load() == nil {
		return blocksync.Local{Size: v.Size, Leaves: blockdiff.Stored(old.Leaves), DataFrom: old.DataFrom}, true
	}
	if d.image = d.openImage(ctx, v.Name); d.image == nil {
		return blocksync.Local{}, false
	}
	hashed := blockdiff.Hashed(d.image.ReadAt, v.Size, make([]byte, blockdiff.RunBytesMax))
	return blocksync.Local{Size: v.Size, Leaves: blockdiff.Sparse(hashed, d.image.DataFrom), DataFrom: d.image.DataFrom, Reads: true}, true
}

// openImage returns nil if the VM has no readable image for the volume.
func (d *similarDisks) openImage(ctx context.Context, volume string) *vmrestore.Image {
	if d.vm == nil {
		return nil
	}
	details, _ := vm.Look(ctx, *d.vm) // the first round reports what is wrong
	for _, disk := range details.Disks {
		if api.MachineVolume(d.machine, disk.Disk) == volume {
			image, _ := vmrestore.OpenLocation(ctx, disk)
			return image
		}
	}
	return nil
}

func (d *similarDisks) closeImage() {
	if d.image != nil {
		d.image.Close()
		d.image = nil
	}
}

func (d *similarDisks) Close() {
	d.closeImage()
	for _, old := range d.old {
		old.Close()
	}
}
