package vmrestore

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"

	"github.com/digitalocean/go-libvirt"

	"github.com/weirstor/weir/appliance/machine/diskid"
	"github.com/weirstor/weir/appliance/machine/storeddomain"
	"github.com/weirstor/weir/appliance/machine/virt"
	"github.com/weirstor/weir/appliance/protect/vm"
)

// This file handles a disk whose place another image has taken, while its own image still exists.

// storageAtPoint returns the storage that a disk has in the point's domain, or the zero value. It
// comes from the cluster, so it must not select a file that is written.
func (j *job) storageAtPoint(d *disk) vm.Storage {
	root, _ := storeddomain.Unpack(j.point.Domain) // a point need not have one
	for _, x := range diskid.Elements(root) {
		if nameOf(x) == d.Name {
			return vm.StorageOf(x)
		}
	}
	return vm.Storage{}
}

// hasOtherImage reports whether the image that d had at the point still exists, and is not part of
// a drive.
func (j *job) hasOtherImage(v *drive, d *disk) bool {
	own := j.storageAtPoint(d).Path
	// The points of a failback name the paths of another site, except for the point of the
	// failover, which selects the images to save.
	fromHome := !j.target.Failback && d.hardware.ID == diskid.Derive(own)
	if j.target.ForFailback && !fromHome {
		return false
	}
	if _, err := os.Stat(own); err != nil || j.Missing || slices.Contains(j.domain.guarded, v.element) {
		return false
	}
	return !slices.ContainsFunc(append([]string{v.storage.Path}, v.Sources...), func(path string) bool { return identify(path) == identify(own) })
}

// formerImage returns an element for the image in which this host last saw a disk, or nil if the
// disk needs a new image.
func (j *job) formerImage(ctx context.Context, l *libvirt.Libvirt, d *disk) *virt.Node {
	was, known := j.record.ByID(d.id)
	displaced := slices.ContainsFunc(j.record, func(other diskid.Disk) bool { return other.Name == d.Name })
	if !known || was.Name != "" || !displaced || j.Missing || j.target.ForFailback || j.target.Directory != "" || d.hardware.Encrypted {
		return nil
	}

	path, at := was.Sources[0], j.storageAtPoint(d)
	plain := at.Opaque == "" && (at.Format == "raw" || at.Format == "qcow2")
	if at.Path != path || !plain || !filepath.IsAbs(path) || vm.IsDevice(path) || mayWrite(filepath.Dir(path)) != nil {
		return nil
	}

	x := j.newElement(d)
	x.Set("type", "file")
	x.Ensure("driver").Set("type", at.Format)
	x.Ensure("source").Set("file", path)

	chain, err := vm.StorageOf(x).Chain(ctx)
	if err != nil || !slices.Equal(slices.Concat(chain.Own, chain.Backing), was.Sources) || j.isUsed(ctx, l, path) {
		return nil
	}

	j.note("disk %s returns to its own image, %s; the blocks that are overwritten there are saved in a file beside it", d.Name, path)
	return x
}

// isUsed reports whether a drive of any VM may depend on a file.
func (j *job) isUsed(ctx context.Context, l *libvirt.Libvirt, path string) bool {
	users, err := listUsers(l)
	for _, u := range users {
		// Until it stops, the VM itself may run on an image that its definition has replaced.
		stops := j.Running && u.domain == j.Domain && u.Path == path
		if !stops && slices.ContainsFunc(j.filesOf(ctx, u), func(file string) bool { return identify(file) == identify(path) }) {
			return true
		}
	}
	return err != nil
}

// saveFormerImages saves the blocks that are overwritten in images which the undo snapshot lacks.
func (j *job) saveFormerImages(ctx context.Context, changing []*disk, progress progressFunc) error {
	for _, d := range changing {
		if !d.former {
			continue
		}
		saved, err := j.save(ctx, d, Saving{ID: fmt.Sprint(j.point.ID.GetEnd())}, progress)
		if err != nil {
			return fmt.Errorf("saving the present content of %s: %w", d.storage.Path, err)
		}
		j.saved = append(j.saved, saved)
	}
	return nil
}
