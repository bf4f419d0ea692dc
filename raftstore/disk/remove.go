package disk

import (
	"errors"
	"io/fs"
	"os"

	"github.com/cockroachdb/pebble/v2/vfs"
	"golang.org/x/sys/unix"

	"github.com/weirstor/weir/intercept/durable"
	"github.com/weirstor/weir/intercept/ident"
)

// RemoveFile deletes the raw file of a detached standby disk of a group, and its sidecar. It
// refuses a file that another program is using or has changed. A gateway has chosen the path, so
// only the sidecar proves that the file is such a disk. The call can be repeated.
func RemoveFile(path string, group ident.GroupID) error {
	sidePath := (&records{spec: Spec{Kind: Raw, Place: path}}).sidecarPath()
	side, err := loadSidecar(vfs.Default, sidePath)
	if err != nil {
		return err
	}

	own := side != nil && side.Group == group
	switch _, err := os.Lstat(path); {
	case errors.Is(err, fs.ErrNotExist) && !own:
		return nil
	case !own:
		return errors.New("it is not a standby disk of this machine")
	case !errors.Is(err, fs.ErrNotExist):
		if err := removeUnchanged(path, side); err != nil {
			return err
		}
	}

	return durable.Remove(vfs.Default, sidePath)
}

func removeUnchanged(path string, side *sidecar) error {
	f, err := os.OpenFile(path, os.O_RDWR|unix.O_NOFOLLOW, 0)
	if err != nil {
		return err
	}
	defer f.Close()

	if err := (&file{f: f}).lockOutVMs(); err != nil {
		return err
	}

	var st unix.Stat_t
	if err := unix.Fstat(int(f.Fd()), &st); err != nil {
		return err
	}
	if seen, _ := side.seen(); side.Phase == phaseConflict || side.Phase == phaseClean && seen != stampOf(&st) {
		return errors.New("another program may have written to it")
	}
	return durable.Remove(vfs.Default, path)
}
