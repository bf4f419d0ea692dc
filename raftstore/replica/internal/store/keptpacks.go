package store

import (
	"fmt"
	"path/filepath"
	"slices"
	"strings"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/weirstor/weir/intercept/durable"
	"github.com/weirstor/weir/raftstore/packs/storepack"
)

// keepStore links all store packs below dir into OldStoreDir. The links are durable on return.
func keepStore(fs vfs.FS, dir string) error {
	from, made, to := fs.PathJoin(dir, "store"), fs.PathJoin(dir, "store.new"), fs.PathJoin(dir, OldStoreDir)
	names, err := fs.List(from)
	if err == nil {
		err = fs.RemoveAll(made) // left by an interrupted call
	}
	if err == nil {
		err = durable.MkdirAll(fs, made)
	}

	for _, name := range names {
		if err != nil {
			return err
		}
		err = fs.Link(fs.PathJoin(from, name), fs.PathJoin(made, name))
	}

	if err == nil {
		err = durable.SyncDir(fs, made)
	}
	if err == nil {
		err = numberAside(fs, to)
	}
	if err == nil {
		err = fs.Rename(made, to)
	}
	if err != nil {
		return err
	}
	return durable.SyncDir(fs, dir)
}

// numberAside renames a directory, if it exists, by appending the first unused number. It must not
// be deleted, because the packs that an earlier attempt kept may be the only copy of some points.
func numberAside(fs vfs.FS, dir string) error {
	if _, err := fs.Stat(dir); err != nil {
		return ignoreAbsent(err)
	}
	for i := 2; ; i++ {
		name := fmt.Sprintf("%s.%d", dir, i)
		if _, err := fs.Stat(name); err != nil {
			if err := ignoreAbsent(err); err != nil {
				return err
			}
			return fs.Rename(dir, name)
		}
	}
}

// HasKeptPacks reports whether an earlier rebuild has kept store packs in OldStoreDir.
func HasKeptPacks(opt Options) bool {
	_, err := opt.FS.Stat(opt.FS.PathJoin(opt.Dir, OldStoreDir))
	return err == nil
}

// missingPacksMax is how many pack numbers after the kept ones stay unused, for packs that were
// missing and may come back.
const missingPacksMax = 1 << 16

// lastKeptPack returns the number up to which new packs would collide with those of OldStoreDir, or
// 0.
func lastKeptPack(opt Options) (last uint32) {
	names, _ := opt.FS.List(opt.FS.PathJoin(opt.Dir, OldStoreDir)) // it rarely exists
	for _, name := range names {
		last = max(last, storepack.NumberOf(name)+missingPacksMax)
	}
	return last
}

// linkKeptPacks links the files that earlier rebuilds have kept, and that the store lacks, back
// into it. It returns the new paths.
func linkKeptPacks(fs vfs.FS, dir string) (linked []string, err error) {
	dirs, err := fs.List(dir)
	if err != nil {
		return nil, err
	}

	dirs = slices.DeleteFunc(dirs, func(name string) bool { return name != "store" && !strings.HasPrefix(name, OldStoreDir) })
	slices.Sort(dirs)
	type file struct {
		pack   uint32
		suffix string
	}

	present := map[file]bool{}
	for _, from := range dirs {
		names, err := fs.List(fs.PathJoin(dir, from))
		if err != nil {
			return linked, err
		}

		for _, name := range names {
			f, to := file{storepack.NumberOf(name), filepath.Ext(name)}, fs.PathJoin(dir, "store", name)
			if from != "store" && f.pack != 0 && !present[f] {
				if err := fs.Link(fs.PathJoin(dir, from, name), to); err != nil {
					return linked, err
				}
				linked = append(linked, to)
			}
			present[f] = true
		}
	}

	return linked, nil
}
