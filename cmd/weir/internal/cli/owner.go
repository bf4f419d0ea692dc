package cli

import (
	"os"
	"path/filepath"
	"syscall"
)

// ActAsOwner makes a root process act as the owner of path, or of its nearest existing parent,
// until back is called. Files that root creates in a data directory are then readable by the
// service's user. It does nothing for other users.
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
	back = func() { _, _ = syscall.Seteuid(0), syscall.Setegid(group) } // root can always switch back
	if syscall.Setegid(int(owner.Gid)) != nil || syscall.Seteuid(int(owner.Uid)) != nil {
		back()
	} else if _, err := os.Stat(path); err != nil {
		back() // the owner cannot reach this path, as with a container's volume
	}

	return back
}

// ActAsDaemonUser is like ActAsOwner, for the user that ran the daemon in a data directory.
func ActAsDaemonUser(data string) (back func()) {
	return ActAsOwner(filepath.Join(data, "lock"))
}
