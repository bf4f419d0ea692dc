package vm

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"github.com/weirstor/weir/appliance/machine/blockstat"
	"github.com/weirstor/weir/appliance/machine/diskid"
	"github.com/weirstor/weir/intercept/vfs"
)

// layer is one image of a backing chain. The zero value ends the chain.
type layer struct{ path, format string }

// chainMax is libvirt's limit for the length of a backing chain.
const chainMax = 200

// readableFormats are the formats for which qemu-img names all files.
var readableFormats = []string{"raw", "qcow2", "qed", "vdi", "vhdx", "vmdk", "vpc"}

// inspectImage sets the size and the stamps of a disk whose VM is shut off. It fails unless opening
// d.Image gives exactly the content that the guest would see, and all of that is in local files.
func inspectImage(ctx context.Context, d *disk) error {
	if strings.Contains(d.Image+diskid.Source(d.Element), GuardSuffix) {
		return errors.New("a restore or a failback has not finished writing it; if none is running, repeat its command")
	}
	if d.Opaque != "" {
		return errors.New(d.Opaque)
	}

	d.Stamp, d.Files = "", nil

	var backing []layer
	for depth, l := 0, (layer{d.Image, d.Format}); depth < chainMax; depth++ {
		stamp, mark, err := d.stampFile(l.path) // before the header is read, so that it covers the header
		if err != nil {
			return err
		}

		d.Stamp += l.format + " " + stamp + "\n"
		info, err := describeImage(ctx, l)
		if err != nil {
			return err
		}
		if info.Encrypted {
			return fmt.Errorf("%s is encrypted", l.path)
		}
		if depth == 0 {
			d.Size, d.Allocated, d.Stored, d.WriteMark = info.Size, info.allocated(), info.Specific.Data.Bitmaps, mark
		}

		for _, path := range info.dataFiles() {
			if stamp, _, err = d.stampFile(path); err != nil {
				return err
			}
			d.Stamp += stamp + "\n"
		}

		next := layer{info.Backing, info.BackingFormat}
		if depth < len(d.Backing) && !next.same(d.Backing[depth]) {
			return fmt.Errorf("its definition and the header of %s name different backing images", l.path)
		}

		if backing = append(backing, next); next.path == "" {
			d.Backing = backing
			return nil
		}

		l = next
	}

	return fmt.Errorf("it has more than %d backing images", chainMax)
}

func (l layer) same(other layer) bool {
	a, _ := os.Stat(l.path) // SameFile is false after an error
	b, _ := os.Stat(other.path)
	return l == other || l.format == other.format && os.SameFile(a, b)
}

// describeImage reads the header of an image.
func describeImage(ctx context.Context, l layer) (info imageInfo, err error) {
	if !slices.Contains(readableFormats, l.format) {
		return info, fmt.Errorf("the format of %s is %q, which is not one of %s", l.path, l.format, strings.Join(readableFormats, ", "))
	}
	out, err := runTool(ctx, "qemu-img", "info", "--force-share", "--output=json", "-f", l.format, l.path)
	if err != nil {
		return info, err
	}
	if err := json.Unmarshal(out, &info); err != nil {
		return info, fmt.Errorf("output of qemu-img info: %w", err)
	}
	return info, nil
}

// dataFiles returns the further files that hold the image's own data.
func (i imageInfo) dataFiles() (paths []string) {
	if i.Specific.Data.DataFile != "" {
		paths = append(paths, i.Specific.Data.DataFile)
	}
	for _, e := range i.Specific.Data.Extents {
		paths = append(paths, e.Filename)
	}
	return paths
}

// stampFile returns a stamp that changes whenever this host may have changed the content of a file
// or device. The write mark is less sensitive: a reboot or a new owner leaves it unchanged or
// empty. stampFile fails while a program has the file open for writing. It updates d.Files,
// d.Changed and d.OnDevice.
func (d *disk) stampFile(path string) (stamp, writeMark string, err error) {
	if !filepath.IsAbs(path) {
		return "", "", errors.New("it is not entirely in local files or devices with absolute paths")
	}
	if err := (vfs.OS{}).CheckNoWriter(path); err != nil {
		return "", "", err
	}
	stamp, writeMark, err = d.statFile(path)
	d.Files = append(d.Files, stampedFile{path, stamp})
	return stamp, writeMark, err
}

// statFile is like stampFile, but ignores writers, and needs no right to open the file.
func (d *disk) statFile(path string) (stamp, writeMark string, err error) {
	var st unix.Stat_t
	if err := unix.Stat(path, &st); err != nil {
		return "", "", &os.PathError{Op: "stat", Path: path, Err: err}
	}

	// cp -p restores the modification time, but not the change time.
	stamp = fmt.Sprint(path, " ", st.Ino, st.Size, st.Mtim.Nano(), st.Ctim.Nano())
	if st.Mode&unix.S_IFMT != unix.S_IFBLK {
		d.Changed = later(d.Changed, time.Unix(st.Ctim.Unix()))
		return stamp, fmt.Sprint(path, " ", st.Mtim.Nano()), nil
	}

	d.Changed, d.OnDevice = time.Now(), true
	sysfs := blockstat.Dir(st.Rdev)
	counters, err := blockstat.Of(st.Rdev)
	if err != nil {
		return "", "", err
	}
	if counters.Written != "0" {
		writeMark = path + " " + counters.Written
	}

	// udev changes the times of the device file after each writer, so they count only for a device
	// without counters. The counters start again with each boot and each activation, which gives
	// the device a new inode and a new sequence number.
	if boot, err := os.ReadFile("/proc/sys/kernel/random/boot_id"); err == nil && blockstat.Counts(path) {
		sequence, _ := os.ReadFile(sysfs + "diskseq") // not for a partition, or before Linux 5.15
		size, _ := os.ReadFile(sysfs + "size")
		stamp = fmt.Sprintf("%s %d %d %s", path, st.Rdev, st.Ino, bytes.Fields(slices.Concat(boot, sequence, size)))
	}

	return stamp + " " + counters.Written + " " + counters.Discarded, writeMark, nil
}

func later(a, b time.Time) time.Time {
	if a.After(b) {
		return a
	}
	return b
}
