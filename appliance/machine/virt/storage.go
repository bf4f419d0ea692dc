package virt

import (
	"cmp"
	"fmt"

	"github.com/digitalocean/go-libvirt"
	"libvirt.org/go/libvirtxml"
)

// Storage is what a VM can write to.
type Storage struct {
	Disks     []Image
	Variables string // path of the UEFI variables, or ""
}

// Image is the active image of a disk.
type Image struct {
	Path   string // "" for a disk on the network
	Format string // QEMU's name for it
}

// StorageOf returns the storage in the definition of a VM. If a disk cannot be located, it returns
// the others together with the error.
func StorageOf(l *libvirt.Libvirt, d libvirt.Domain) (storage Storage, err error) {
	text, err := l.DomainGetXMLDesc(d, libvirt.DomainXMLInactive)
	if err != nil {
		return storage, err
	}
	var domain libvirtxml.Domain
	if err := domain.Unmarshal(text); err != nil || domain.Devices == nil {
		return storage, err
	}

	for _, disk := range domain.Devices.Disks {
		if disk.Device != "disk" || disk.Source == nil || disk.Driver == nil || disk.ReadOnly != nil {
			continue
		}
		path, failed := pathOf(l, disk.Source)
		if failed != nil {
			err = fmt.Errorf("VM %s: %w", d.Name, failed)
			continue
		}
		storage.Disks = append(storage.Disks, Image{path, cmp.Or(disk.Driver.Type, "raw")})
	}

	if domain.OS != nil && domain.OS.NVRam != nil {
		storage.Variables = domain.OS.NVRam.NVRam
	}
	return storage, err
}

// pathOf returns "" for a disk on the network.
func pathOf(l *libvirt.Libvirt, source *libvirtxml.DomainDiskSource) (string, error) {
	switch {
	case source.File != nil:
		return source.File.File, nil
	case source.Block != nil:
		return source.Block.Dev, nil
	case source.Volume == nil:
		return "", nil
	}
	return VolumePath(l, source.Volume.Pool, source.Volume.Volume)
}
