package vmrestore

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"

	"github.com/digitalocean/go-libvirt"
	"golang.org/x/sys/unix"

	"github.com/weirstor/weir/admin/api"
	"github.com/weirstor/weir/appliance/machine/virt"
	"github.com/weirstor/weir/appliance/protect/vm"
)

// user is a drive of some domain.
type user struct {
	domain string
	vm.Storage
}

// checkWritable returns an error unless the images of the disks can be written, and no other drive
// depends on them.
func (j *job) checkWritable(ctx context.Context, disks []*disk) error {
	if len(disks) == 0 {
		return nil
	}

	written := map[fileID]*disk{}
	for _, d := range disks {
		for _, path := range append([]string{d.storage.Place()}, d.chain.Own...) {
			written[identify(path)] = d
			if err := j.checkUnmounted(d, path); err != nil {
				return err
			}
		}

		for _, x := range j.domain.storageElements() {
			if s := vm.StorageOf(x); x != d.element && s.Source == d.storage.Source {
				return j.refuseInPlace(d.storage, fmt.Errorf("its disk %s also depends on %s", s.Name, s.Place()))
			}
		}

		if d.action == api.RestoreCreate {
			if err := j.checkCreatable(ctx, d); err != nil {
				return err
			}
		}
	}

	users, err := j.users(ctx)
	if err != nil {
		return fmt.Errorf("listing the disks of the other VMs: %w", err)
	}

	for _, u := range users {
		for _, path := range j.filesOf(ctx, u) {
			if d := written[identify(path)]; d != nil && (u.domain != j.Domain || u.Source != d.storage.Source) {
				return j.refuseInPlace(d.storage, fmt.Errorf("disk %s of VM %s also depends on %s", u.Name, u.domain, path))
			}
		}
	}

	return ctx.Err()
}

// checkUnmounted returns an error for a device that this host's kernel uses. QEMU would open it
// regardless.
func (j *job) checkUnmounted(d *disk, path string) error {
	if !vm.IsDevice(path) {
		return nil
	}
	f, err := os.OpenFile(path, os.O_EXCL, 0)
	if errors.Is(err, os.ErrPermission) {
		j.note("the gateway may not open %s; make sure that this host has not mounted it", path)
		return nil
	} else if err != nil {
		return api.Advise(j.refuse(d.storage, err), "unmount the device on this host, and deactivate any volume group or array on it")
	}
	return f.Close()
}

func (j *job) users(ctx context.Context) (users []user, err error) {
	err = j.target.withLibvirt(ctx, func(l *libvirt.Libvirt) (err error) {
		users, err = listUsers(l)
		return err
	})
	return users, err
}

// listUsers lists the drives of all domains, both as they run and as they are defined.
func listUsers(l *libvirt.Libvirt) (users []user, _ error) {
	handles, _, err := l.ConnectListAllDomains(1, 0)
	for _, h := range slices.DeleteFunc(handles, func(h libvirt.Domain) bool { return vm.IsDiskServer(h.Name) }) {
		first := len(users)
		for _, flags := range []libvirt.DomainXMLFlags{0, libvirt.DomainXMLInactive} {
			d, err := readDefinition(l, h, flags)
			if err != nil && !virt.HasCode(err, libvirt.ErrNoDomain) {
				return nil, err
			}
			for _, x := range d.storageElements() {
				s := storageOf(l, x)
				if s.Source != "" && !slices.ContainsFunc(users[first:], func(u user) bool { return u.Name == s.Name && u.Source == s.Source }) {
					users = append(users, user{h.Name, s})
				}
			}
		}
	}

	return users, err
}

// filesOf returns the files on which a drive depends. Behind an image that cannot be read, only
// those in its definition count.
func (j *job) filesOf(ctx context.Context, u user) []string {
	if u.Format == "raw" {
		return []string{u.Place()}
	}

	h := j.chainOf(ctx, u.Storage)
	files := slices.Concat([]string{u.Place()}, h.Own, h.Backing)
	denied := func(path string) bool {
		return errors.Is(unix.Faccessat(unix.AT_FDCWD, path, unix.R_OK, unix.AT_EACCESS), os.ErrPermission)
	}

	if i := slices.IndexFunc(files, denied); i >= 0 && u.domain != j.Domain {
		j.note("the gateway may not read %s; make sure that VM %s is not a linked clone of VM %s", files[i], u.domain, j.Domain)
	}
	return files
}

// fileID is equal for all names of a file or device.
type fileID struct {
	device, inode uint64
	path          string // only if it does not exist
}

func identify(path string) fileID {
	var st unix.Stat_t
	switch {
	case unix.Stat(path, &st) != nil:
		return fileID{path: filepath.Clean(path)}
	case st.Mode&unix.S_IFMT == unix.S_IFBLK:
		return fileID{device: uint64(st.Rdev)}
	}
	return fileID{device: uint64(st.Dev), inode: st.Ino}
}
