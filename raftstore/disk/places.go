package disk

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"unicode"

	"github.com/weirstor/weir/target/nbd/client"
)

// ErrPlace means that a node does not allow a disk at the given path or URI.
var ErrPlace = errors.New("not a place for disks")

// noPlaces, as the only entry of the list, means that the node allows no disks.
const noPlaces = "off"

// Anywhere, as the only entry of the list, leaves the choice of all locations to the gateways.
const Anywhere = "anywhere"

// WholeDisks, as an entry of the list, allows the names in /dev/disk/by-id of the whole disks that
// the operating system does not use. Listing that directory instead would also allow the unmounted
// partitions of the system's disk. It has the form of a path, so that a node still starts after a
// rollback to a release that does not know it.
const WholeDisks = "/dev/whole-disks"

// Allowlist is the allowlist of paths and NBD servers where a node may keep disks. Gateways choose
// the locations of disks, and must not be able to reach the rest of the machine that way. The zero
// Allowlist means that no list is configured. Allowlist is safe for concurrent use.
type Allowlist struct {
	listed  []string
	paths   []string       // directories, files and devices
	servers []client.Place // an empty Export allows all exports of the server

	wholeDisks bool
	root       string // the prefix of /sys, /dev and /proc; empty except in tests
}

// ParseAllowlist reads a list of absolute paths, NBD URIs and WholeDisks, or the one word "off" or
// Anywhere. A nil list gives the zero Allowlist, like Anywhere. An empty one allows nothing, like
// "off".
func ParseAllowlist(list []string) (Allowlist, error) {
	if slices.Equal(list, []string{Anywhere}) {
		return Allowlist{}, nil
	}
	if list != nil && len(list) == 0 {
		list = []string{noPlaces}
	}

	p := Allowlist{listed: slices.Clone(list)}
	for _, entry := range list {
		switch {
		case entry == noPlaces && len(list) == 1:
		case entry == WholeDisks:
			p.wholeDisks = true
		case filepath.IsAbs(entry):
			p.paths = append(p.paths, filepath.Clean(entry))
		case strings.Contains(entry, "://"):
			server, err := client.ParseURI(entry)
			if err != nil {
				return Allowlist{}, err
			}
			p.servers = append(p.servers, server)
		default:
			return Allowlist{}, fmt.Errorf("%q: want absolute paths and NBD URIs, or only %s or %s", entry, noPlaces, Anywhere)
		}
	}

	return p, nil
}

// CheckName returns ErrPlace if a new place contains control characters, which would break
// line-based listings and the environment of hooks.
func CheckName(place string) error {
	if strings.ContainsFunc(place, unicode.IsControl) {
		return fmt.Errorf("%w: %q contains a line end or another control character", ErrPlace, place)
	}
	return nil
}

// Allow returns ErrPlace unless the node may currently open the disk. Without a list, it rejects
// only the state files of disks, and a file that would be overwritten and is not a disk image.
func (p Allowlist) Allow(s Spec) error {
	switch {
	case len(p.listed) == 0 && s.Kind == NBD:
		return nil
	case len(p.listed) == 0:
		if err := refuseStateFile(s.Place); err != nil {
			return err
		}
		return refuseNonImage(s)
	case s.Kind != NBD:
		return p.AllowPath(s.Place)
	}

	asked, err := client.ParseURI(s.Place)
	if err != nil {
		return err
	}

	for _, server := range p.servers {
		if server.Export == "" {
			server.Export = asked.Export
		}
		if server == asked {
			return nil
		}
	}

	return p.refuse(s.Place)
}

// AllowPath returns ErrPlace if a list is configured and does not cover the file or device, or if
// the path names a state file of a disk.
func (p Allowlist) AllowPath(path string) error {
	if len(p.listed) == 0 || filepath.IsAbs(path) && filepath.Clean(path) == path && p.contain(path) {
		return refuseStateFile(path)
	}
	if p.wholeDisks && filepath.Dir(path) == p.root+stableNames {
		return p.allowWholeDisk(path)
	}
	return p.refuse(path)
}

func (p Allowlist) allowWholeDisk(name string) error {
	if _, err := os.Stat(name); err != nil {
		return fmt.Errorf("%w: the disk %s is not attached to the node", ErrPlace, name)
	}
	if !slices.ContainsFunc(attachedDisks(p.root), func(d attachedDisk) bool { return slices.Contains(d.names, name) }) {
		return fmt.Errorf("%w: %s is not a whole, writable disk, or the node's operating system uses it", ErrPlace, name)
	}
	return nil
}

func (p Allowlist) refuse(place string) error {
	return fmt.Errorf("%w: %s is outside the node's setting disk_places (%s); choose a path there, or add it to the setting and restart the node",
		ErrPlace, place, strings.Join(p.listed, ", "))
}

// contain reports whether the list covers both path, next to which sidecars are written, and its
// symlink target.
func (p Allowlist) contain(path string) bool {
	name := resolveDirs(path)
	if _, err := os.Lstat(name); errors.Is(err, fs.ErrNotExist) {
		return p.cover(name)
	}

	real, err := filepath.EvalSymlinks(name)
	if err != nil {
		return false // for example, a dangling link that would create a file elsewhere
	}
	if info, err := os.Stat(real); err == nil && info.Mode().Type() == fs.ModeDevice {
		return p.cover(real) || below("/dev", name) && p.cover(name) // /dev/vg/web is udev's link to /dev/dm-3
	}
	return p.cover(name) && p.cover(real)
}

// cover reports whether path is under a listed entry. It resolves the entries on every call,
// because file systems and devices come and go while the node runs.
func (p Allowlist) cover(path string) bool {
	return slices.ContainsFunc(p.paths, func(entry string) bool {
		real, err := filepath.EvalSymlinks(entry)
		return below(resolveDirs(entry), path) || err == nil && below(real, path)
	})
}

// resolveDirs resolves the symbolic links in the directories of an absolute path, as far as those
// directories exist.
func resolveDirs(path string) string {
	dir := filepath.Dir(path)
	real, err := filepath.EvalSymlinks(dir)
	if err != nil && dir != path {
		real = resolveDirs(dir)
	}
	return filepath.Join(real, filepath.Base(path))
}

// below reports whether path is dir or lies in it.
func below(dir, path string) bool {
	rel, err := filepath.Rel(dir, path)
	return err == nil && filepath.IsLocal(rel)
}
