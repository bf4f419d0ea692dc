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

// ErrPlace says that a node keeps no disk at a place.
var ErrPlace = errors.New("not a place for disks")

// nowhere is the one entry of a node that keeps no disks.
const nowhere = "off"

// Places says where a node keeps disks. Gateways name places, and must not reach the rest of the machine that way. The zero
// Places is that of a node that has not said. Safe for concurrent use.
type Places struct {
	listed  []string
	paths   []string       // folders, files and devices
	servers []client.Place // without Export: all exports of the server
}

// ParsePlaces reads a list of absolute paths and NBD URIs, or the one word "off".
func ParsePlaces(list []string) (Places, error) {
	p := Places{listed: slices.Clone(list)}
	for _, entry := range list {
		switch {
		case entry == nowhere && len(list) == 1:
		case filepath.IsAbs(entry):
			p.paths = append(p.paths, filepath.Clean(entry))
		case strings.Contains(entry, "://"):
			server, err := client.ParseURI(entry)
			if err != nil {
				return Places{}, err
			}
			p.servers = append(p.servers, server)
		default:
			return Places{}, fmt.Errorf("%q: want absolute paths and NBD URIs, or only %s", entry, nowhere)
		}
	}
	return p, nil
}

// CheckName returns ErrPlace for a new place that would not stay one line in lists and in the environment of hooks.
func CheckName(place string) error {
	if strings.ContainsFunc(place, unicode.IsControl) {
		return fmt.Errorf("%w: %q contains a line end or another control character", ErrPlace, place)
	}
	return nil
}

// Allow returns ErrPlace unless the node may open a disk now. Without a list that is any disk but a file that would be
// overwritten and is no disk image.
func (p Places) Allow(s Spec) error {
	switch {
	case len(p.listed) == 0:
		return spareOtherFiles(s)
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

// AllowPath returns ErrPlace when there is a list, and a file or device is not on it.
func (p Places) AllowPath(path string) error {
	if len(p.listed) == 0 || filepath.IsAbs(path) && filepath.Clean(path) == path && p.contain(path) {
		return nil
	}
	return p.refuse(path)
}

func (p Places) refuse(place string) error {
	return fmt.Errorf("%w: %s is outside the node's setting disk_places (%s); choose a place there, or add it to the setting and restart the node",
		ErrPlace, place, strings.Join(p.listed, ", "))
}

// contain looks at both the name, beside which sidecars are written, and at what it links to.
func (p Places) contain(path string) bool {
	name := inRealFolder(path)
	if _, err := os.Lstat(name); errors.Is(err, fs.ErrNotExist) {
		return p.cover(name)
	}
	real, err := filepath.EvalSymlinks(name)
	if err != nil {
		return false // such as a link to a file that would be made elsewhere
	}
	if info, err := os.Stat(real); err == nil && info.Mode().Type() == fs.ModeDevice {
		return p.cover(real) || below("/dev", name) && p.cover(name) // /dev/vg/web is udev's link to /dev/dm-3
	}
	return p.cover(name) && p.cover(real)
}

// cover resolves the entries anew each time: file systems and devices come and go while the node runs.
func (p Places) cover(path string) bool {
	return slices.ContainsFunc(p.paths, func(entry string) bool {
		real, err := filepath.EvalSymlinks(entry)
		return below(inRealFolder(entry), path) || err == nil && below(real, path)
	})
}

// inRealFolder follows the symbolic links in the folders of an absolute path, as far as they exist.
func inRealFolder(path string) string {
	dir := filepath.Dir(path)
	real, err := filepath.EvalSymlinks(dir)
	if err != nil && dir != path {
		real = inRealFolder(dir)
	}
	return filepath.Join(real, filepath.Base(path))
}

// below reports whether path is dir or lies in it.
func below(dir, path string) bool {
	rel, err := filepath.Rel(dir, path)
	return err == nil && filepath.IsLocal(rel)
}
