package intercept

import (
	"path/filepath"
	"strings"

	"github.com/weirstor/weir/intercept/durable"
	"github.com/weirstor/weir/intercept/ident"
	"github.com/weirstor/weir/intercept/vfs"
)

// repairSuffix tells the file of a repair from those of a restore in place, which have the same
// prefix.
const repairSuffix = ".img"

// RepairFile returns the path at which a repair saves the blocks of an adopted image that it
// overwrites. dir is the group's directory.
func RepairFile(dir string, id ident.VolumeID, stamp string) string {
	return savedStem(dir, id) + "-" + stamp + repairSuffix
}

func isRepairFile(name string) bool {
	return strings.HasPrefix(name, savedPrefix) && strings.HasSuffix(name, repairSuffix)
}

// MoveRepairFiles durably moves the files of repairs out of a group's directory, because they are
// the only copy of their blocks. It creates the directory to if that is needed, and returns the new
// paths. It can be repeated after an error or a crash.
func MoveRepairFiles(fsys vfs.FS, dir, to string) (moved []string, _ error) {
	names, err := fsys.List(dir)
	if err != nil {
		return nil, err
	}

	files := durable.On(fsys)
	for _, name := range names {
		if !isRepairFile(name) {
			continue
		}
		if err := files.MkdirAll(to); err != nil {
			return moved, err
		}
		path := filepath.Join(to, name)
		if err := files.Rename(filepath.Join(dir, name), path); err != nil {
			return moved, err
		}
		moved = append(moved, path)
	}

	return moved, nil
}
