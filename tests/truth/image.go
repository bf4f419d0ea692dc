package truth

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"unsafe"

	"golang.org/x/sys/unix"
)

// fileSystem describes how to create and mount one kind of file system. Its blocks must be as large
// as a hash leaf (4 KiB), because changes that share a leaf cannot be classified separately.
// Discards reach the image through fstrim.
type fileSystem struct {
	make   []string
	driver string // argument of mount -t
	option string // additional mount options
}

var kinds = map[string]fileSystem{
	"ext4": {make: []string{"mkfs.ext4", "-q", "-F", "-b", "4096"}, driver: "ext4"},
	"xfs":  {make: []string{"mkfs.xfs", "-q", "-f"}, driver: "xfs"},
	"ntfs": {make: []string{"mkfs.ntfs", "-q", "-F", "-Q", "-c", "4096"}, driver: "ntfs-3g", option: ",permissions"},
}

// imageBytes is the size of an image; XFS refuses smaller ones.
const imageBytes = 320 << 20

// image is a file system in a file, mounted or not.
type image struct {
	kind, path, dir string
	mounted         bool
}

func newImage(ctx context.Context, kind, dir string) (*image, error) {
	i := &image{kind: kind, path: filepath.Join(dir, kind+".img"), dir: filepath.Join(dir, kind)}
	if err := os.MkdirAll(i.dir, 0o700); err != nil {
		return nil, err
	}
	if err := os.WriteFile(i.path, nil, 0o600); err != nil {
		return nil, err
	}
	if err := os.Truncate(i.path, imageBytes); err != nil {
		return nil, err
	}

	_, err := tool(ctx, append(slices.Clone(kinds[kind].make), i.path)...)
	return i, err
}

// mount and unmount need root.
func (i *image) mount(ctx context.Context) error {
	k := kinds[i.kind]
	_, err := tool(ctx, "mount", "-t", k.driver, "-o", "loop,noatime"+k.option, i.path, i.dir)
	i.mounted = err == nil
	return err
}

func (i *image) unmount(ctx context.Context) error {
	if !i.mounted {
		return nil
	}
	i.mounted = false
	_, err := tool(context.WithoutCancel(ctx), "umount", i.dir)
	return err
}

// within mounts the image, runs f, and then syncs and unmounts the image.
func (i *image) within(ctx context.Context, f func() error) error {
	if err := i.mount(ctx); err != nil {
		return err
	}
	err := f()
	if err == nil {
		_, err = tool(ctx, "sync", "-f", i.dir)
	}
	return errors.Join(err, i.unmount(ctx))
}

// trim discards the free space. It remounts first, because XFS frees a removed file's blocks
// asynchronously and does not discard blocks that its log still holds.
func (i *image) trim(ctx context.Context) error {
	if err := i.unmount(ctx); err != nil {
		return err
	}
	if err := i.mount(ctx); err != nil {
		return err
	}
	_, err := tool(ctx, "fstrim", i.dir)
	return err
}

// extentLine is a line of filefrag -v: the second pair of numbers are the first and the last block
// of 4096 bytes on the device.
var extentLine = regexp.MustCompile(`(?m)^\s*\d+:\s*\d+\.\.\s*\d+:\s*(\d+)\.\.\s*(\d+):`)

// blocks asks the kernel which 4096-byte blocks of the device belong to the files.
func (i *image) blocks(ctx context.Context, files []string) (map[int64]bool, error) {
	if len(files) == 0 {
		return nil, nil
	}
	if i.kind == "ntfs" {
		return i.mapped(files)
	}

	args := []string{"filefrag", "-v", "-s", "-b4096"}
	for _, f := range files {
		args = append(args, filepath.Join(i.dir, f))
	}

	out, err := tool(ctx, args...)
	if err != nil {
		return nil, err
	}

	found := map[int64]bool{}
	for _, m := range extentLine.FindAllStringSubmatch(out, -1) {
		first, _ := strconv.ParseInt(m[1], 10, 64)
		last, err := strconv.ParseInt(m[2], 10, 64)
		if err != nil {
			return nil, err
		}
		for b := first; b <= last; b++ {
			found[b] = true
		}
	}

	return found, nil
}

// mapped is like blocks for a driver that maps only one block at a time (FIBMAP). A file that is
// resident in its MFT record has no blocks.
func (i *image) mapped(files []string) (map[int64]bool, error) {
	found := map[int64]bool{}
	for _, name := range files {
		f, err := os.Open(filepath.Join(i.dir, name))
		if err != nil {
			return nil, err
		}

		info, err := f.Stat()
		for n := int64(0); err == nil && n*blockBytes < info.Size(); n++ {
			block := int32(n)
			if _, _, errno := unix.Syscall(unix.SYS_IOCTL, f.Fd(), fibmap, uintptr(unsafe.Pointer(&block))); errno != 0 {
				err = fmt.Errorf("block %d of %s: %w", n, name, errno)
			}
			if block != 0 {
				found[int64(block)] = true
			}
		}

		if err = errors.Join(err, f.Close()); err != nil {
			return nil, err
		}
	}

	return found, nil
}

// fibmap is the ioctl FIBMAP of linux/fs.h, which maps a file block to a device block.
const fibmap = 1

// tool runs a program and returns what it prints.
func tool(ctx context.Context, args ...string) (string, error) {
	out, err := exec.CommandContext(ctx, args[0], args[1:]...).CombinedOutput()
	if err != nil {
		return "", fmt.Errorf("%s: %w: %s", strings.Join(args[:min(len(args), 6)], " "), err, out)
	}
	return string(out), nil
}
