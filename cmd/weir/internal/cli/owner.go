package cli

import (
	"os"
	"path/filepath"
	"syscall"
)

// ActAsOwner has a process of root act as the owner of path, or of the nearest folder above it that exists, until back is called. So
// the user of a service can read what root makes in its data folder.
func ActAsOwner(path string) (back func()) {
	info, err := os.Stat(path)
	for os.IsNotExist(err) && filepath.Dir(path) != path {
		path = filepath.Dir(path)
		info, err = os.Stat(path)
	}
	if err != nil || os.Geteuid() != 0 || info.Sys().(*syscall.Stat_t).Uid == 0 {
		return func() {}
	}
	owner, group := info.Sys().(*syscall.Stat_t), os.Getegid()
	back = func() { _, _ = syscall.Seteuid(0), syscall.Setegid(group) } // root may always go back
	if syscall.Setegid(int(owner.Gid)) != nil || syscall.Seteuid(int(owner.Uid)) != nil {
		back()
	} else if _, err := os.Stat(path); err != nil {
		back() // the owner does not get there by this path, as with a volume of a container
	}
	return back
}

// ActAsDaemonUser is asOwner for the user under which a daemon has run in a data folder.
func ActAsDaemonUser(data string) (back func()) {
	return ActAsOwner(filepath.Join(data, "lock"))
}
