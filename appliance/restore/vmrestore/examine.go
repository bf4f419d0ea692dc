package vmrestore

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/digitalocean/go-libvirt"
	"github.com/dustin/go-humanize"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/machine/virt"
	"github.com/weirstor/weir/appliance/protect/vm"
)

// examineDisks decides how each disk is written, and adds it to the plan.
func (j *job) examineDisks(ctx context.Context) error {
	var planned []api.RestoredDisk
	for _, d := range slices.Clone(j.disks) {
		if was := int(d.Volume.GetBlockSize()); d.storage.BlockSize != was {
			return j.refuseInPlace(d.storage, fmt.Errorf("it has sectors of %d bytes, but had sectors of %d", d.storage.BlockSize, was))
		}
		if err := j.examine(ctx, d); err != nil {
			return err
		}

		s, size := d.storage, d.Volume.GetSize()
		d.newSize = size

		switch {
		case d.action == api.RestoreCreate || d.chain.Size == size:
		case d.Name == vm.NVRAMDisk:
			j.disks = slices.DeleteFunc(j.disks, func(other *disk) bool { return other == d })
			if err := j.keep(d.element, s, "the UEFI variables of the recovery point belong to another firmware"); err != nil {
				return err
			}
			continue
		case d.resizable():
		case d.chain.Size > size:
			d.newSize = d.chain.Size
			j.note("%s cannot be shrunk, so only its first %s are restored", s.Place(), humanize.IBytes(uint64(size)))
		default:
			return api.Advise(j.refuse(s, fmt.Errorf("%s has %d bytes, but needs %d", s.Place(), d.chain.Size, size)), "enlarge it, and try again")
		}

		if d.action == api.RestoreCreate && d.oldName != "" && d.Name != vm.NVRAMDisk {
			j.Replaced = append(j.Replaced, d.oldName)
		}
		if d.clone != "" {
			j.note("%s is a backing file of VM %s, so it is not written; if it differs from the point, disk %s gets a new image", s.Place(), d.clone, s.Name)
		}

		planned = append(planned, d.describe())
	}

	j.Disks = append(planned, j.Disks...)
	return nil
}

func (d *disk) describe() api.RestoredDisk {
	s := d.storage
	return api.RestoredDisk{
		Name:       s.Name,
		Action:     d.action,
		Image:      s.Place(),
		Format:     s.Format,
		Size:       d.newSize,
		SizeBefore: d.chain.Size,
	}
}

func (d *disk) resizable() bool {
	source := d.element.Find("source")
	return d.storage.Format == "qcow2" || d.storage.Format == "raw" && source.Find("slices") == nil && (d.isFile() || source.Attr("protocol") == "rbd")
}

func (d *disk) isFile() bool { return isFile(d.element, d.storage) }

func isFile(x *virt.Node, s vm.Storage) bool {
	return filepath.IsAbs(s.Path) && x.Attr("type") != "block" && !vm.IsDevice(s.Path)
}

// isPlainFile reports whether the image is a file in a directory to which this process can write.
func (d *disk) isPlainFile() bool { return d.isFile() && mayWrite(filepath.Dir(d.storage.Path)) == nil }

func (d *disk) readOnly() bool { return d.element.Find("readonly") != nil }

func isMissing(path string) bool {
	_, err := os.Stat(path)
	return filepath.IsAbs(path) && errors.Is(err, os.ErrNotExist)
}

// examine sets the chain and the stamp of d, or plans a new image.
func (j *job) examine(ctx context.Context, d *disk) error {
	s := d.storage
	switch d.writer = j.session.writers[s.Source]; {
	case d.writer != nil:
		d.chain, d.stamp = d.writer.chain, d.writer.stamp
		return nil
	case d.action == api.RestoreCreate:
		return j.planNewFile(ctx, d)
	case s.Source == "":
		return j.refuseInPlace(s, errors.New("its definition names no file, device, volume or network disk"))
	case isMissing(s.Path) || d.element.Attr("type") == "volume" && s.Path == "":
		return j.planMissing(ctx, d)
	case j.Missing: // the storage belongs to somebody else
		return j.planNewFile(ctx, d)
	}

	h := j.chainOf(ctx, s)
	if i := slices.IndexFunc(localFiles(h.Chain), isMissing); i >= 0 {
		return api.Advise(j.refuse(s, fmt.Errorf("it depends on %s, which is missing", localFiles(h.Chain)[i])),
			"put that file back, or rename %s and try again; the restore then creates a new image", s.Path)
	}

	d.chain, d.direct = h.Chain, h.unusable == nil && s.Opaque == "" && filepath.IsAbs(s.Path)
	inUse := j.Running || j.preview && j.Guarded
	if !inUse {
		if err := checkNoWriter(ctx, d.chain); err != nil {
			return j.refuse(s, err)
		}
		d.stamp = stampOf(d.chain)
	}

	if !inUse && s.Format == "qcow2" && !d.holds(j.since) && !j.fetched.sound[identify(s.Path)] {
		if damage, err := j.findDamage(ctx, d); err != nil {
			return j.cannotOpen(ctx, d, err)
		} else if damage != "" {
			return j.planReplacement(ctx, d, damage)
		}
	}

	if d.direct {
		return nil
	}
	return j.measure(ctx, d, inUse)
}

// measure sets the size of a disk that only libvirt can open. A preview must not lock a local
// image, and may have to assume the point's size.
func (j *job) measure(ctx context.Context, d *disk, inUse bool) error {
	if !inUse && (!j.preview || d.storage.Path == "") {
		image, err := j.read(ctx, d)
		if err != nil {
			return j.cannotOpen(ctx, d, err)
		}
		d.chain.Size = image.size
		return nil
	}

	if d.chain.Size = d.Volume.GetSize(); !j.Running {
		return nil
	}

	// libvirt's own query for the size lists QEMU's nodes, which can crash QEMU 7.2. The VM may be
	// busy, or lack the disk. The restore measures again once the VM is off.
	was, _ := j.record.ByID(d.id)
	if size, err := vm.RunningSize(ctx, j.target.config(), was.Name); err == nil {
		d.chain.Size = size
	}
	return ctx.Err()
}

// cannotOpen handles an error of a disk server. Only its text shows that a network disk, or a file
// in a private directory, is missing.
func (j *job) cannotOpen(ctx context.Context, d *disk, err error) error {
	_, refused := errors.AsType[libvirt.Error](err)
	switch {
	case !refused:
		return err
	case d.stamp == "" && strings.Contains(err.Error(), "No such file or directory"):
		return j.planElsewhere(ctx, d, err)
	}
	return j.refuse(d.storage, err)
}
