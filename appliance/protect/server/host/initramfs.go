package host

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os/exec"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/weirstor/weir/admin/api"
)

// Image is the initramfs of an installed kernel.
type Image struct{ Release, Path string }

// Images returns the initramfs of the running kernel and that of the newest one, because a copy may
// boot either.
func (h Host) Images() []Image {
	var images []Image
	for _, dir := range h.glob("/lib/modules/*") {
		release := strings.TrimPrefix(dir, "/lib/modules/")
		for _, pattern := range []string{"/boot/initrd.img-%s", "/boot/initramfs-%s.img", "/boot/initrd-%s"} {
			if path := fmt.Sprintf(pattern, release); h.has(path) {
				images = append(images, Image{release, path})
			}
		}
	}

	if len(images) == 0 {
		return nil
	}

	newest := slices.MaxFunc(images, func(a, b Image) int { return compareReleases(a.Release, b.Release) })
	return slices.DeleteFunc(images, func(i Image) bool { return i.Release != newest.Release && i.Release != h.release() })
}

func (h Host) release() string { return h.text("/proc/sys/kernel/osrelease") }

var releasePart = regexp.MustCompile(`\d+|[a-z]+`)

// compareReleases orders kernel releases as RPM does: a number is newer than a word. Debian's order
// is the reverse, and would take 3.10.0-1160.el7 for newer than its update 3.10.0-1160.119.1.el7.
func compareReleases(a, b string) int {
	number := func(part string) int {
		if n, err := strconv.Atoi(part); err == nil {
			return n
		}
		return -1
	}
	return slices.CompareFunc(releasePart.FindAllString(a, -1), releasePart.FindAllString(b, -1), func(x, y string) int {
		return cmp.Or(cmp.Compare(number(x), number(y)), cmp.Compare(x, y))
	})
}

// Listing is the content of an initramfs.
type Listing struct {
	Files   []string        // without a leading slash or usr/
	Modules map[string]bool // including those that are built into the kernel
}

var (
	moduleFile = regexp.MustCompile(`([\w-]+)\.ko\b`)
	fileMode   = regexp.MustCompile(`^[-dl][-rwxsStT]{9}$`)
)

// Program returns the path of a system program, or "" if it is not installed.
func (h Host) Program(name string) string {
	for _, dir := range []string{"/usr/sbin", "/usr/bin", "/sbin", "/bin"} {
		if h.has(dir, name) {
			return h.Path(dir, name)
		}
	}
	return ""
}

// List reads an initramfs, which takes seconds.
func (h Host) List(ctx context.Context, image Image) (Listing, error) {
	err := errors.New("neither lsinitrd nor lsinitramfs is installed")
	for _, name := range []string{"lsinitramfs", "lsinitrd"} {
		if h.Program(name) == "" {
			continue
		}
		var out []byte
		if out, err = exec.CommandContext(ctx, h.Program(name), h.Path(image.Path)).Output(); err == nil {
			return h.parseListing(image.Release, string(out)), nil
		}
		err = fmt.Errorf("%s: %w", name, err)
	}

	return Listing{}, fmt.Errorf("%s could not be listed: %w", image.Path, err)
}

// parseListing reads plain paths, and the lines of cpio --verbose that lsinitrd prints.
func (h Host) parseListing(release, text string) Listing {
	l := Listing{Modules: map[string]bool{}}
	for line := range strings.Lines(text) {
		line, _, _ = strings.Cut(line, " -> ")
		if words := strings.Fields(line); len(words) == 1 || len(words) > 1 && fileMode.MatchString(words[0]) {
			l.Files = append(l.Files, strings.TrimPrefix(words[len(words)-1], "usr/"))
		}
	}
	for _, m := range moduleFile.FindAllStringSubmatch(text+"\n"+h.text("/lib/modules", release, "modules.builtin"), -1) {
		l.Modules[strings.ReplaceAll(m[1], "-", "_")] = true
	}
	return l
}

// busDrivers lists the modules that a kernel needs to boot from each bus.
var busDrivers = map[api.DiskBus][]string{
	api.BusVirtio: {"virtio_pci", "virtio_blk"},
	api.BusSCSI:   {"virtio_pci", "virtio_scsi", "sd_mod"},
	api.BusSATA:   {"ahci", "sd_mod"},
}

// Supports reports whether the initramfs can find a disk on a bus.
func (l Listing) Supports(bus api.DiskBus) bool {
	return !slices.ContainsFunc(busDrivers[bus], func(m string) bool { return !l.Modules[m] })
}

// KnownToSupport reports whether the running kernel can boot from a bus, as far as that is known
// without listing its initramfs.
func (h Host) KnownToSupport(bus api.DiskBus, bootDisk string) bool {
	return bus == api.BusVirtio && h.driver("/sys/block", bootDisk) == "virtio_blk" || h.parseListing(h.release(), "").Supports(bus)
}

// RebuildHazard returns why the server might not boot, or not use the new file, if only the file of
// an image were replaced. It returns "" if there is no such reason.
func (h Host) RebuildHazard(image Image) string {
	switch {
	case h.unlocksWithTPM():
		return "the TPM may unlock a disk only for the present initramfs"
	case len(h.glob("/sys/firmware/efi/efivars/StubInfo-*")) > 0:
		return "the server boots a unified kernel image"
	case h.has(image.Path + ".sig"):
		return "the file is signed"
	case len(h.glob("/etc/initramfs/post-update.d/*")) > 0 || h.resolve(image.Path) != h.resolve("/boot")+strings.TrimPrefix(image.Path, "/boot"):
		return "the boot loader may read the initramfs from another place"
	}
	return ""
}
