package vm

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"

	"golang.org/x/sys/unix"
)

// stampedFile is one of the files or devices that hold a disk.
type stampedFile struct{ path, stamp string }

const zfsMagic = 0x2fc12fc1

// localFileSystems change a file only through this host's kernel.
var localFileSystems = []uint32{unix.EXT4_SUPER_MAGIC, unix.XFS_SUPER_MAGIC, unix.BTRFS_SUPER_MAGIC, unix.F2FS_SUPER_MAGIC,
	unix.TMPFS_MAGIC, unix.OVERLAYFS_SUPER_MAGIC, zfsMagic}

// ShowsAllChanges reports whether every change of the files leaves a trace on this host. Only then
// does an equal stamp prove that the disk of a stopped VM is unchanged. A block device or network
// storage can change without one, through another host or a rollback.
func ShowsAllChanges(paths ...string) bool {
	for _, path := range paths {
		var fs unix.Statfs_t
		if !filepath.IsAbs(path) || IsDevice(path) || unix.Statfs(path, &fs) != nil || !slices.Contains(localFileSystems, uint32(fs.Type)) {
			return false
		}
	}
	return len(paths) > 0
}

func (d disk) showsAllChanges() bool {
	return d.Socket == "" && !slices.ContainsFunc(d.Files, func(f stampedFile) bool { return !ShowsAllChanges(f.path) })
}

// knownImage watches whether a disk keeps the content that it had with its Stamp. The stamp itself
// does not survive a start, because it has the change times, and libvirt changes the owners and
// labels of the files.
type knownImage struct {
	disk
	watched []watchedFile
}

// watchedFile needs two signs of a write: the modification time can be set back, and inotify misses
// mmap and asynchronous I/O.
type watchedFile struct {
	stampedFile
	info  os.FileInfo
	watch *fileWatch // nil for a device
}

// watchImage begins to watch a disk that inspectImage has described.
func watchImage(d disk) (_ *knownImage, err error) {
	k := &knownImage{disk: d}
	for _, f := range d.Files {
		w := watchedFile{stampedFile: f}
		if w.info, err = os.Stat(f.path); err == nil && w.info.Mode().IsRegular() {
			w.watch, err = fileWatches.watch(f.path)
		}
		if err != nil {
			return nil, fmt.Errorf("watching %s: %w", f.path, err)
		}
		if !f.hasStamp() {
			return nil, fmt.Errorf("%s has changed", f.path)
		}
		k.watched = append(k.watched, w)
	}

	return k, nil
}

func (f stampedFile) hasStamp() bool {
	now, _, err := new(disk).statFile(f.path)
	return err == nil && now == f.stamp
}

func (f watchedFile) changed() bool {
	if f.watch == nil {
		return !f.hasStamp()
	}
	now, err := os.Stat(f.path)
	return err != nil || !os.SameFile(now, f.info) || now.Size() != f.info.Size() || !now.ModTime().Equal(f.info.ModTime()) || fileWatches.fired(f.watch)
}

// changed reports whether a file may have been written or replaced.
func (k *knownImage) changed() bool { return slices.ContainsFunc(k.watched, watchedFile.changed) }

// openedAs reports whether a running VM's disk presents the same files in the same way. libvirt's
// live definition lists the whole chain. Without libvirt, QEMU names an image by its path only if
// no option changes the content or the chain.
func (k *knownImage) openedAs(d disk) bool {
	sameChain := d.Element == nil || slices.EqualFunc(d.Backing, k.Backing, layer.same) || len(d.Backing) == 0 && d.Format == "raw"
	return d.SourceDisk == k.SourceDisk && d.Image == k.Image && d.Format == k.Format && d.Opaque == "" && sameChain
}
