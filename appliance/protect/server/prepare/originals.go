package prepare

import (
	"crypto/sha256"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/weirstor/weir/appliance/protect/server/host"
	"github.com/weirstor/weir/intercept/durable"
)

// recordSuffix names the file beside an original that lists the SHA-256 of each image that has
// replaced it, one in a line.
const recordSuffix = ".replaced-by"

func originalOf(image string) string { return filepath.Join(bootDir, filepath.Base(image)) }

// syncedDigest returns a file's line in a record, once the file is on stable storage.
func syncedDigest(path string) (string, error) {
	f, err := os.Open(path)
	if err != nil {
		return "", err
	}
	defer f.Close()
	sum := sha256.New()
	if _, err := io.Copy(sum, f); err != nil {
		return "", err
	}
	return fmt.Sprintf("%x\n", sum.Sum(nil)), f.Sync()
}

// recordOf returns the record of an image that Apply has built and whose original exists, or else
// "".
func recordOf(h host.Host, image string) (string, error) {
	original := h.Path(originalOf(image))
	if !exists(original) || !exists(original+recordSuffix) || !exists(h.Path(image)) {
		return "", nil
	}

	record, err := os.ReadFile(original + recordSuffix)
	if err != nil {
		return "", err
	}

	digest, err := syncedDigest(h.Path(image))
	if err != nil || !strings.Contains(string(record), digest) {
		return "", err
	}
	return string(record), nil
}

// keepOriginal saves the last image that the system itself has built, and records that built
// replaces it.
func keepOriginal(h host.Host, image, built string) error {
	original := h.Path(originalOf(image))
	record, err := recordOf(h, image)
	if err != nil {
		return err
	}

	if record == "" {
		if err := linkOrCopy(h.Path(image), original); err != nil {
			return err
		}
	}

	digest, err := syncedDigest(h.Path(built))
	if err != nil {
		return err
	}
	return durable.Replace(original+recordSuffix, []byte(record+digest))
}

func linkOrCopy(from, to string) error {
	if err := os.RemoveAll(to); err != nil || os.Link(from, to) == nil {
		return err
	}
	f, err := os.Open(from) // FAT has no links
	if err != nil {
		return err
	}
	defer f.Close()
	return durable.ReplaceWith(to, 0o600, func(w io.Writer) error { _, err := io.Copy(w, f); return err })
}

// restoreOriginals leaves the images that the system has rebuilt, because their originals may not
// suit the server any more. It also leaves those that have been signed or measured since.
func restoreOriginals(h host.Host) (restored []string, err error) {
	records, _ := filepath.Glob(h.Path(bootDir, "*"+recordSuffix)) // the pattern is valid
	for _, path := range records {
		image := imageOf(path)
		record, err := recordOf(h, image)
		if err != nil {
			return restored, err
		}
		if record == "" || h.RebuildHazard(host.Image{Path: image}) != "" {
			continue
		}
		if err := durable.Rename(h.Path(originalOf(image)), h.Path(image)); err != nil {
			return restored, err
		}
		if err := syncBoot(h); err != nil {
			return restored, err
		}

		restored = append(restored, image)
	}

	return restored, nil
}

// imageOf returns the image to which a file in bootDir belongs.
func imageOf(path string) string {
	return "/boot/" + strings.TrimSuffix(filepath.Base(path), recordSuffix)
}

// leftovers returns the unfinished images in bootDir, and the files of removed kernels.
func leftovers(h host.Host) []string {
	paths, _ := filepath.Glob(h.Path(bootDir, "*")) // the pattern is valid
	return slices.DeleteFunc(paths, func(path string) bool { return exists(h.Path(imageOf(path))) })
}

// tidy deletes the leftovers. The caller holds the lock.
func tidy(h host.Host) error {
	for _, path := range leftovers(h) {
		if err := os.RemoveAll(path); err != nil {
			return err
		}
	}
	_ = os.Remove(h.Path(bootDir)) // only if it is empty
	return nil
}

// The requests FIFREEZE and FITHAW of linux/fs.h.
const (
	ioctlFreeze = 0xc0045877
	ioctlThaw   = 0xc0045878
)

// syncBoot makes the changes in /boot visible to a boot loader, which does not replay journals. XFS
// empties its journal only when it is frozen. Like dracut, syncBoot never freezes the root file
// system.
func syncBoot(h host.Host) error {
	dir, err := os.Open(h.Path("/boot"))
	if err != nil {
		return err
	}
	defer dir.Close()

	fd := int(dir.Fd())
	if err := unix.Syncfs(fd); err != nil {
		return fmt.Errorf("syncing /boot: %w", err)
	}

	var fs unix.Statfs_t
	var boot, root unix.Stat_t
	separate := unix.Fstat(fd, &boot) == nil && unix.Stat(h.Path("/"), &root) == nil && boot.Dev != root.Dev
	if separate && unix.Fstatfs(fd, &fs) == nil && fs.Type == unix.XFS_SUPER_MAGIC && unix.IoctlSetInt(fd, ioctlFreeze, 0) == nil {
		return os.NewSyscallError("thawing /boot", unix.IoctlSetInt(fd, ioctlThaw, 0))
	}
	return nil
}
