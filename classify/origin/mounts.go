package origin

import (
	"context"
	"regexp"
	"slices"
	"strings"

	"github.com/weirstor/weir/classify/fs"
	"github.com/weirstor/weir/classify/fs/layout"
)

// location is a file system's position on the volume and its mount point on the machine.
type location struct {
	label string // position on the volume, such as "partition 2"
	disk  int
	uuid  string
	links []string // its paths below /dev/disk
	mount string   // mount point; if it is unknown (""), paths start with label

	mirrored bool // as in layout.Found
}

// outside converts a path within the file system to a path of the volume, by prefixing the mount
// point or the label.
func (s *location) outside(p string) string {
	switch {
	case s.mount == "/" || s.mount == "" && s.label == "":
		return p
	case s.mount == "":
		return s.label + ":" + p
	case p == "/":
		return s.mount
	case strings.HasPrefix(p, "/"):
		return s.mount + p
	}
	return s.mount + "/" + p
}

// locationsOf finds the mount points of the file systems in the machine's fstab(5), so that paths
// look as they do on the machine. File systems that fstab does not list are addressed by their
// label.
func locationsOf(ctx context.Context, found *layout.Layout) ([]location, error) {
	locations := describeSystems(found)
	root, _, err := rootOf(ctx, found, locations)
	if root == nil {
		return locations, err
	}

	locations[root.index].mount = "/"
	top := rootDevice(root.table)
	for _, e := range root.table {
		if i := named(locations, e.device, top, locations[root.index]); i >= 0 && e.dir != "/" && locations[i].mount == "" {
			locations[i].mount = e.dir
		}
	}

	return locations, nil
}

func describeSystems(found *layout.Layout) []location {
	locations := make([]location, len(found.Systems))
	for i, s := range found.Systems {
		uuid, name := identity(s.FileSystem)
		links := append(s.DeviceLinks(), "by-uuid/"+strings.ToLower(uuid), "by-label/"+name)
		locations[i] = location{label: s.Label, disk: s.Disk, uuid: uuid, links: links, mirrored: s.Mirrored}
	}
	return locations
}

var partitionName = regexp.MustCompile(`^/dev/([^/]*?\d+p|[^/]*?[^\d/])(\d+)$`)

// named returns the index of the file system that an fstab device field refers to, or -1. top is
// the device field of the root. Copies have the same names, so there must be only one match, or the
// members of one mirror. Matches on the root's disk take precedence.
func named(locations []location, device, top string, root location) int {
	is := matcher(device, top, root.label)
	onRootDisk := slices.ContainsFunc(locations, func(s location) bool { return s.disk == root.disk && is(s) })
	match := -1
	for i, s := range locations {
		switch {
		case !is(s), onRootDisk && s.disk != root.disk:
		case match < 0:
			match = i
		case !s.mirrors(locations[match]):
			return -1
		}
	}

	return match
}

// mirrors reports whether s and other are one file system on two members of an MD array.
func (s *location) mirrors(other location) bool {
	return s.uuid == other.uuid && s.mirrored && other.mirrored
}

// matcher returns the test for an fstab device field. A name like /dev/sda2 matches only if it is
// on the same disk as top, and top's partition number agrees with the root's label.
func matcher(device, top, root string) func(location) bool {
	if link := deviceLink(device); link != "" {
		return func(s location) bool { return !strings.HasSuffix(link, "/") && slices.Contains(s.links, link) }
	}
	m, of := partitionName.FindStringSubmatch(device), partitionName.FindStringSubmatch(top)
	return func(s location) bool {
		return m != nil && of != nil && of[1] == m[1] && root == "partition "+of[2] && s.label == "partition "+m[2]
	}
}

// deviceLink returns the path below /dev/disk that is equivalent to an fstab device field, or "".
func deviceLink(device string) (link string) {
	tag, value, tagged := strings.Cut(device, "=")
	rest, isDevice := strings.CutPrefix(device, "/dev/")
	switch dir, name, nested := strings.Cut(rest, "/"); {
	case tagged && !isDevice:
		link = "by-" + strings.ToLower(tag) + "/" + strings.Trim(value, `"`)
	case !isDevice || !nested:
	case dir == "disk":
		link = name
	case dir == "mapper":
		link = "by-id/dm-name-" + name
	default: // /dev/GROUP/VOLUME
		link = "by-id/dm-name-" + strings.ReplaceAll(strings.ReplaceAll(rest, "-", "--"), "/", "-")
	}

	if strings.HasPrefix(link, "by-uuid/") || strings.HasPrefix(link, "by-partuuid/") {
		return strings.ToLower(link)
	}
	return link
}

// identity returns a file system's UUID and label, or empty strings if its reader does not provide
// them.
func identity(s fs.FileSystem) (uuid, name string) {
	if i, ok := s.(interface{ Identity() (uuid, name string) }); ok {
		return i.Identity()
	}
	return "", ""
}
