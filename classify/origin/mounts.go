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
	links []string // its paths below /dev/disk
	mount string   // mount point; if it is unknown (""), paths start with label
}

// outside converts a path within the file system to a path of the volume, by prefixing the mount point or the label.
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

// locationsOf finds the mount points of the file systems in the machine's fstab(5), so that paths look as they do on the
// machine. File systems that fstab does not list are addressed by their label.
func locationsOf(ctx context.Context, found *layout.Layout) ([]location, error) {
	locations := describeSystems(found)
	root, table, err := rootOf(ctx, found, locations)
	if root < 0 {
		return locations, err
	}
	locations[root].mount = "/"
	top := rootDevice(table)
	for _, e := range table {
		if i := named(locations, e.device, top, locations[root]); i >= 0 && e.dir != "/" && locations[i].mount == "" {
			locations[i].mount = e.dir
		}
	}
	return locations, nil
}

func describeSystems(found *layout.Layout) []location {
	locations := make([]location, len(found.Systems))
	for i, s := range found.Systems {
		uuid, name := identity(s.FileSystem)
		locations[i] = location{label: s.Label, disk: s.Disk, links: append(s.DeviceLinks(), "by-uuid/"+strings.ToLower(uuid), "by-label/"+name)}
	}
	return locations
}

// rootOf returns the index of the root file system and its fstab, or -1 if none is found. Because a copy of a root also has an fstab,
// it prefers a file system whose fstab mounts that same file system at "/". The second choice is one that contains
// Windows, or whose fstab names a root that is not on this volume. The last choice is the only file system, unless the
// root could be in a part of the volume that cannot be read. A root on another disk counts only if the first disk has its /boot.
func rootOf(ctx context.Context, found *layout.Layout, locations []location) (root int, table []fstabEntry, err error) {
	root = -1
	var own []int
	for i, s := range found.Systems {
		entries, err := readFstab(ctx, s)
		top := rootDevice(entries)
		bootsFromFirst := func(e fstabEntry) bool {
			boot := named(locations, e.device, top, locations[i])
			return e.dir == "/boot" && boot >= 0 && locations[boot].disk == 0
		}
		if s.Disk == 0 {
			own = append(own, i)
		} else if !slices.ContainsFunc(entries, bootsFromFirst) {
			continue
		}
		var windows *fs.Inode
		if err == nil && s.Kind() == "ntfs" {
			windows, err = lookUp(ctx, s, "/Windows/System32")
		}
		switch {
		case err != nil:
			return -1, nil, err
		case top != "" && named(locations[i:i+1], top, top, locations[i]) >= 0:
			return i, entries, nil
		case root < 0 && (windows != nil || top != "" && named(locations, top, top, locations[i]) < 0):
			root, table = i, entries
		}
	}
	if root < 0 && len(own) == 1 && !slices.ContainsFunc(found.Unread, layout.Unreadable.MayBeRoot) {
		root = own[0]
	}
	return root, table, nil
}

var partitionName = regexp.MustCompile(`^/dev/([^/]*?\d+p|[^/]*?[^\d/])(\d+)$`)

// named returns the index of the file system that an fstab device field refers to, or -1. top is the device field of the root. Copies
// have the same names, so a file system on another disk than the root's must be the only match, or a member of a mirror.
func named(locations []location, device, top string, root location) int {
	is, match, ambiguous := matcher(device, top, root.label), -1, false
	for i, s := range locations {
		switch {
		case !is(s):
		case s.disk == root.disk:
			return i
		case match < 0:
			match = i
		case !strings.Contains(s.label, "md member") || !strings.Contains(locations[match].label, "md member"):
			ambiguous = true
		}
	}
	if ambiguous {
		return -1
	}
	return match
}

// matcher returns the test for an fstab device field. A name like /dev/sda2 matches only if it is on the same disk as top, and top's
// partition number agrees with the root's label.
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

// identity returns a file system's UUID and label, or empty strings if its reader does not provide them.
func identity(s fs.FileSystem) (uuid, name string) {
	if i, ok := s.(interface{ Identity() (uuid, name string) }); ok {
		return i.Identity()
	}
	return "", ""
}
