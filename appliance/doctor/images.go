package doctor

import (
	"cmp"
	"context"
	"errors"
	"os"

	"github.com/digitalocean/go-libvirt"
	"github.com/dustin/go-humanize/english"
	"golang.org/x/sys/unix"

	"github.com/weirstor/weir/appliance/machine/virt"
	"github.com/weirstor/weir/appliance/setup/service"
)

// image is a local file or device of a VM.
type image struct{ vm, path, format string }

// images opens the images of all VMs. Rounds of a running VM do not need them, so a failure is only
// a warning.
func (r *report) images(ctx context.Context, conn *virt.Conn) {
	var all []image
	err := conn.Do(ctx, func(l *libvirt.Libvirt) error {
		domains, _, err := l.ConnectListAllDomains(1, libvirt.ConnectListDomainsPersistent)
		for _, d := range domains {
			found, failed := imagesOf(l, d)
			all, err = append(all, found...), cmp.Or(err, failed)
		}
		return err
	})
	if err != nil {
		r.add("images", Warning, "", "some images could not be located: %v", err)
	}

	usable := 0
	for _, i := range all {
		action := "the service cannot use files in /tmp or /var/tmp, or on a file server that refuses the user " + service.User + "; otherwise, " + setUpAgain()
		if err := service.Run(ctx, "qemu-img", "info", "--force-share", "--backing-chain", "-f", i.format, i.path); err != nil {
			r.add("images", Warning, action, "VM %s cannot be copied while it is shut off: %v", i.vm, err)
		} else if err := mayWrite(i.path); err != nil {
			r.add("images", Warning, action, "VM %s cannot be restored: %v", i.vm, err)
		} else {
			usable++
		}
	}

	if usable > 0 {
		r.add("images", OK, "", "the service can read and write %s of VMs", english.Plural(usable, "image", ""))
	}
}

// imagesOf returns the local images of a VM, including its UEFI variables.
func imagesOf(l *libvirt.Libvirt, d libvirt.Domain) (images []image, _ error) {
	storage, err := virt.StorageOf(l, d)
	if virt.HasCode(err, libvirt.ErrNoDomain) {
		return nil, nil
	}

	for _, disk := range storage.Disks {
		if disk.Path != "" {
			images = append(images, image{d.Name, disk.Path, disk.Format})
		}
	}
	if _, err := os.Stat(storage.Variables); !errors.Is(err, os.ErrNotExist) { // libvirt creates it at the first start
		images = append(images, image{d.Name, storage.Variables, "raw"})
	}
	return images, err
}

// mayWrite asks the kernel instead of opening the file, because udev scans a block device again
// when a writer closes it.
func mayWrite(path string) error {
	if err := unix.Faccessat(unix.AT_FDCWD, path, unix.W_OK, unix.AT_EACCESS); err != nil {
		return &os.PathError{Op: "write", Path: path, Err: err}
	}
	return nil
}
