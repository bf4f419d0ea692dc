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

const accessAdvice = "to check the gateway's access to images, run: weir doctor"

// user is a drive of some domain.
type user struct {
	domain string
	vm.Storage
}

// checkWritable returns an error unless this process may write the images of the disks, and no other drive depends on them.
func (j *job) checkWritable(ctx context.Context, disks []*disk) error {
	if len(disks) == 0 {
		return nil
	}
	written := map[fileID]*disk{}
	for _, d := range disks {
		for _, path := range d.chain.Own {
			written[identify(path)] = d
			if err := j.checkAccess(d, path); err != nil {
				return err
			}
		}
	}
	users, err := j.users(ctx)
	if err != nil {
		return fmt.Errorf("listing the disks of the other VMs: %w", err)
	}
	for _, u := range users {
		files, err := u.files(ctx)
		if err != nil {
			return err
		}
		for _, path := range files {
			if d := written[identify(path)]; d != nil && (u.domain != j.Domain || u.Name != d.Name) {
				return api.Advise(j.refuse(d.storage, fmt.Errorf("disk %s of VM %s also depends on %s", u.Name, u.domain, path)), copyAdvice)
			}
		}
	}
	return nil
}

func (j *job) checkAccess(d *disk, path string) error {
	if d.action == api.RestoreCreate {
		path = filepath.Dir(path)
	}
	if err := unix.Faccessat(unix.AT_FDCWD, path, unix.W_OK, unix.AT_EACCESS); err != nil {
		return api.Advise(j.refuse(d.storage, fmt.Errorf("the gateway cannot write to %s: %w", path, err)), accessAdvice)
	}
	if !isDevice(path) {
		return nil
	}
	f, err := os.OpenFile(path, os.O_EXCL, 0)
	if err != nil {
		return api.Advise(j.refuse(d.storage, err), "unmount the device on this host, and deactivate any volume group or array on it")
	}
	return f.Close()
}

// users lists the drives of all domains, both as they run and as they are defined.
func (j *job) users(ctx context.Context) (users []user, err error) {
	err = j.target.withLibvirt(ctx, func(l *libvirt.Libvirt) error {
		handles, _, err := l.ConnectListAllDomains(1, 0)
		for _, h := range handles {
			first := len(users)
			for _, flags := range []libvirt.DomainXMLFlags{0, libvirt.DomainXMLInactive} {
				d, err := readDefinition(l, h, flags)
				if err != nil && !virt.HasCode(err, libvirt.ErrNoDomain) {
					return err
				}
				for _, x := range d.storageElements() {
					s := storageOf(l, x)
					if s.Path != "" && !slices.ContainsFunc(users[first:], func(u user) bool { return u.Name == s.Name && u.Path == s.Path }) {
						users = append(users, user{h.Name, s})
					}
				}
			}
		}
		return err
	})
	return users, err
}

// files returns the files on which a drive depends. Behind a missing or damaged image, only those in its definition count.
func (u user) files(ctx context.Context) ([]string, error) {
	if u.Format == "raw" {
		return []string{u.Path}, nil
	}
	chain, err := u.Chain(ctx)
	files := slices.Concat(chain.Own, chain.Backing)
	denied := func(path string) bool {
		return errors.Is(unix.Faccessat(unix.AT_FDCWD, path, unix.R_OK, unix.AT_EACCESS), os.ErrPermission)
	}
	if i := slices.IndexFunc(files, denied); err != nil && i >= 0 {
		return nil, api.Advise(fmt.Errorf("%w: the gateway may not read %s, so it is unknown whether VM %s depends on an image that would be restored",
			api.ErrConflict, files[i], u.domain), accessAdvice)
	}
	return files, ctx.Err()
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
