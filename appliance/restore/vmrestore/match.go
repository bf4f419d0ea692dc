package vmrestore

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/digitalocean/go-libvirt"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/machine/diskid"
	"github.com/weirstor/weir/appliance/machine/virt"
	"github.com/weirstor/weir/appliance/protect/vm"
)

// drive is a disk or the UEFI variables of the domain, before the restore.
type drive struct {
	diskid.Disk
	element *virt.Node
	storage vm.Storage
	partner *disk // the same disk at the point, or nil
}

// protects reports whether rounds copy the storage.
func (t Target) protects(s vm.Storage) bool {
	return s.Unprotectable == "" && !slices.Contains(t.Exclude, s.Name)
}

// selects reports whether a disk of the point is to be restored.
func (t Target) selects(d *disk) bool {
	return len(t.Only) == 0 || d != nil && slices.Contains(t.Only, d.Name)
}

// listDrives identifies the disks of the domain.
func (j *job) listDrives(ctx context.Context, l *libvirt.Libvirt) (drives []*drive) {
	j.record = vm.Identify(ctx, j.domain.root)
	for i, x := range diskid.Elements(j.domain.root) {
		drives = append(drives, &drive{Disk: j.record[i], element: x, storage: storageOf(l, x)})
	}
	for _, x := range j.domain.root.All("os", "nvram") {
		drives = append(drives, &drive{Disk: diskid.Disk{Name: vm.NVRAMDisk}, element: x, storage: storageOf(l, x)})
	}
	return drives
}

// listDisks returns the disks of the point.
//
// The domain may know none of their IDs, because the point is from a release before 0.5.0, or
// because one of the machine's domains was defined by hand. The disks are then matched by name, and
// one that is added is known by its volume.
func (j *job) listDisks() (disks []*disk, _ error) {
	var names []string
	hardware := j.point.Definition.Disks
	j.byName = j.Missing || !slices.ContainsFunc(hardware, func(h api.MachineDisk) bool { return j.record.Has(h.ID) })

	for _, p := range j.point.Disks {
		d := &disk{Disk: p}
		if i := slices.IndexFunc(hardware, func(h api.MachineDisk) bool { return h.Volume == p.Volume.GetName() }); i >= 0 {
			d.hardware = hardware[i]
		}
		if d.id = d.hardware.ID; d.id == "" || j.byName && !j.Missing {
			d.id = diskid.Derive(string(p.Volume.GetVolume()))
		}
		disks, names = append(disks, d), append(names, d.Name)
	}

	for _, name := range j.target.Only {
		if !slices.Contains(names, name) {
			return nil, api.At("only", fmt.Errorf("%w: the recovery point has no disk %q; its disks are %s", api.ErrInvalid, name, strings.Join(names, ", ")))
		}
	}

	return disks, nil
}

// pair sets the partners of the drives, and returns the disks that have none.
func (j *job) pair(drives []*drive, disks []*disk) []*disk {
	for _, same := range []func(*drive, *disk) bool{
		func(v *drive, d *disk) bool { return v.ID == d.id && !j.Missing },
		func(v *drive, d *disk) bool {
			return j.byName && v.Serial != "" && v.Serial == d.hardware.Serial && !j.hasOtherImage(v, d)
		},
		func(v *drive, d *disk) bool { return v.Name == vm.NVRAMDisk && d.Name == vm.NVRAMDisk },
		j.matchesByName,
	} {
		for _, v := range drives {
			i := slices.IndexFunc(disks, func(d *disk) bool { return same(v, d) })
			if i >= 0 && v.partner == nil && j.mayOverwrite(v) {
				v.partner = disks[i]
				disks = slices.Delete(disks, i, i+1)
			}
		}
	}

	return disks
}

// matchesByName reports whether a drive has the name of a disk whose ID is unknown, and nothing
// shows that it is another disk.
func (j *job) matchesByName(v *drive, d *disk) bool {
	otherSerial := v.Serial != "" && d.hardware.Serial != "" && v.Serial != d.hardware.Serial
	return j.byName && v.Name == d.Name && !otherSerial && !j.hasOtherImage(v, d)
}

// mayOverwrite reports false for a drive whose content a failback has not saved.
func (j *job) mayOverwrite(v *drive) bool {
	t := j.target
	return !t.Failback || v.Name == vm.NVRAMDisk ||
		t.protects(v.storage) && (j.Missing || slices.Contains(t.Saved, v.storage.Source) || slices.Contains(j.domain.guarded, v.element))
}

// matchDisks decides what happens to each disk of the domain and of the point, and changes the
// definition accordingly.
func (j *job) matchDisks(ctx context.Context, l *libvirt.Libvirt) error {
	drives := j.listDrives(ctx, l)
	disks, err := j.listDisks()
	if err != nil {
		return err
	}

	unpaired := j.pair(drives, disks)

	for _, v := range drives {
		switch d := v.partner; {
		case !j.target.protects(v.storage):
			err = j.keep(v.element, v.storage, "it is not protected")
		case !j.target.selects(d):
			err = j.keep(v.element, v.storage, "--only does not name it")
		case d == nil && v.Name == vm.NVRAMDisk:
			err = j.keep(v.element, v.storage, "the recovery point has no UEFI variables")
		case d == nil:
			j.detach(ctx, v)
		default:
			d.element, d.action = v.element, api.RestoreOverwrite
			if !j.Missing {
				d.id, d.oldName = v.ID, v.Name
			}
			j.disks, j.Images = append(j.disks, d), append(j.Images, v.storage.Source)
		}

		if err != nil {
			return err
		}
	}

	for _, d := range unpaired {
		switch {
		case !j.target.selects(d):
		case j.byName && !j.target.Failback && slices.Contains(j.target.Exclude, d.Name):
			j.note("disk %s is left out, because it is no longer protected", d.Name)
		case d.Name == vm.NVRAMDisk:
			j.note("the UEFI variables are left out, because the VM's firmware does not use them")
		default:
			j.attach(ctx, l, d)
		}
	}

	j.nameDisks(drives)
	for _, d := range j.disks {
		d.storage = storageOf(l, d.element)
	}

	return nil
}

func (j *job) keep(x *virt.Node, s vm.Storage, why string) error {
	if slices.Contains(j.domain.guarded, x) {
		return j.refuse(s, fmt.Errorf("an earlier restore may have left it half-written, but %s", why))
	}
	j.Disks = append(j.Disks, api.RestoredDisk{
		Name:   s.Name,
		Action: api.RestoreKeep,
		Image:  s.Place(),
		Format: s.Format,
	})
	j.note("disk %s keeps its present content, because %s", s.Name, why)
	return nil
}

// diskAt returns the disk that is restored to an element, or nil.
func (j *job) diskAt(x *virt.Node) *disk {
	if i := slices.IndexFunc(j.disks, func(d *disk) bool { return d.element == x }); i >= 0 {
		return j.disks[i]
	}
	return nil
}

// recordIdentities stores the IDs in the definition if the restore changes its disks.
func (j *job) recordIdentities() {
	var present []diskid.Disk
	changed := slices.ContainsFunc(j.Disks, func(d api.RestoredDisk) bool { return d.Action == api.RestoreDetach })
	for _, x := range diskid.Elements(j.domain.root) {
		now := diskid.Describe(x)
		if d := j.diskAt(x); d != nil {
			was, _ := j.record.ByID(d.id)
			now.ID, changed = d.id, changed || d.action != api.RestoreOverwrite || was.Name != now.Name
		}
		present = append(present, now)
	}

	if changed {
		j.record.Update(present, func(_, _ string) bool { return false }).Write(j.domain.root)
	}
}
