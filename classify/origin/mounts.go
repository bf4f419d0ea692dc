package origin

import (
	"context"
	"path"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/weirstor/weir/classify/fs"
	"github.com/weirstor/weir/classify/fs/layout"
)

// location is a file system's position on the volume and its mount point on the machine.
type location struct {
	label    string // position on the volume, such as "partition 2"
	id, name string // the file system's own UUID and label
	mount    string // mount point; if it is unknown (""), paths start with label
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

// inside is the inverse of outside. It finds the file system for a path of the volume by label or mount point, and
// returns its index and the path within it. The index is -1 if there is none.
func inside(locations []location, p string) (int, string) {
	for i, s := range locations {
		if rest, ok := strings.CutPrefix(p, s.label+":"); ok && s.label != "" && strings.HasPrefix(rest, "/") {
			return i, path.Clean(rest)
		}
	}
	if !strings.HasPrefix(p, "/") {
		return -1, ""
	}
	p = path.Clean(p)
	found := -1
	for i, s := range locations {
		under := s.mount == "/" || s.mount == "" && s.label == "" || s.mount != "" && (p == s.mount || strings.HasPrefix(p, s.mount+"/"))
		if under && (found < 0 || len(s.mount) > len(locations[found].mount)) {
			found = i
		}
	}
	if found < 0 || len(locations[found].mount) <= 1 {
		return found, p
	}
	return found, path.Clean("/" + p[len(locations[found].mount):])
}

// fstabMax is the size of the largest fstab that is read, in bytes.
const fstabMax = 1 << 20

// locationsOf finds the mount points of the file systems in the machine's fstab(5), so that paths look as they do on the
// machine. File systems that fstab does not list are addressed by their label. absent holds the fstab entries that match
// none of the file systems.
func locationsOf(ctx context.Context, found *layout.Layout) (locations []location, absent []fstabEntry, err error) {
	locations = make([]location, len(found.Systems))
	for i, s := range found.Systems {
		locations[i].label = s.Label
		locations[i].id, locations[i].name = identity(s.FileSystem)
	}
	root, table, err := rootOf(ctx, found, locations)
	if root == nil {
		return locations, nil, err
	}
	root.mount = "/"
	top := rootDevice(table)
	for _, e := range table {
		switch o := named(locations, e.device, top, root.label); {
		case e.dir == "/":
		case o == nil:
			absent = append(absent, e)
		case o.mount == "":
			o.mount = e.dir
		}
	}
	return locations, absent, nil
}

// rootOf returns the root file system and its fstab, or nil if none is found. Because a copy of a root also has an fstab,
// it prefers a file system whose fstab mounts that same file system at "/". The second choice is one that contains
// Windows, or whose fstab names a root that is not on this volume. The last choice is the only file system, unless the
// root could be in a part of the volume that cannot be read.
func rootOf(ctx context.Context, found *layout.Layout, locations []location) (root *location, table []fstabEntry, err error) {
	for i, s := range found.Systems {
		entries, err := readFstab(ctx, s)
		var windows *fs.Inode
		if err == nil && s.Kind() == "ntfs" {
			windows, err = lookUp(ctx, s, "/Windows/System32")
		}
		if err != nil {
			return nil, nil, err
		}
		top := rootDevice(entries)
		switch {
		case top != "" && named(locations[i:i+1], top, top, s.Label) != nil:
			return &locations[i], entries, nil
		case root == nil && (windows != nil || top != "" && named(locations, top, top, s.Label) == nil):
			root, table = &locations[i], entries
		}
	}
	if root == nil && len(locations) == 1 && !slices.ContainsFunc(found.Unread, layout.Unreadable.MayBeRoot) {
		root = &locations[0]
	}
	return root, table, nil
}

// rootDevice returns the device that an fstab mounts at "/", or "".
func rootDevice(table []fstabEntry) string {
	if i := slices.IndexFunc(table, func(e fstabEntry) bool { return e.dir == "/" }); i >= 0 {
		return table[i].device
	}
	return ""
}

// fstabEntry is one line of an fstab.
type fstabEntry struct{ device, dir, kind string }

// readFstab parses /etc/fstab. It returns no entries if the file is missing or unreadable.
func readFstab(ctx context.Context, s layout.Found) ([]fstabEntry, error) {
	ino, err := lookUp(ctx, s, "/etc/fstab")
	if err != nil || ino == nil || ino.Type != fs.File || ino.Size > fstabMax || unreadable(ino) != "" {
		return nil, err
	}
	text := make([]byte, ino.Size)
	if err := newContent(ino, s.View).ReadAt(text, 0); err != nil {
		return nil, err
	}
	var out []fstabEntry
	for line := range strings.Lines(string(text)) {
		words := strings.Fields(line)
		if len(words) < 3 || strings.HasPrefix(words[0], "#") || !strings.HasPrefix(words[1], "/") {
			continue
		}
		out = append(out, fstabEntry{unescape(words[0]), path.Clean(unescape(words[1])), words[2]})
	}
	return out, nil
}

var octal = regexp.MustCompile(`\\[0-7]{3}`)

// unescape decodes the octal escapes in an fstab field, such as \040 for a space.
func unescape(s string) string {
	return octal.ReplaceAllStringFunc(s, func(o string) string {
		n, _ := strconv.ParseUint(o[1:], 8, 16)
		return string([]byte{byte(n)})
	})
}

var partitionName = regexp.MustCompile(`^/dev/([^/]*?\d+p|[^/]*?[^\d/])(\d+)$`)

// named returns the file system that an fstab device field refers to, or nil. top is the device field of the root, and
// root is the root's label. A name like /dev/sda2 matches only if it is on the same disk as top, and top's partition
// number agrees with root.
func named(locations []location, device, top, root string) *location {
	is := func(location) bool { return false }
	kind, id, _ := strings.Cut(device, "=")
	id = strings.Trim(id, `"`)
	switch {
	case kind == "UUID":
		is = func(s location) bool { return s.id != "" && strings.EqualFold(s.id, id) }
	case kind == "LABEL":
		is = func(s location) bool { return s.name != "" && s.name == id }
	case strings.HasPrefix(device, "/dev/disk/by-uuid/"):
		is = func(s location) bool { return s.id != "" && strings.EqualFold(s.id, path.Base(device)) }
	case strings.HasPrefix(device, "/dev/mapper/"):
		is = func(s location) bool { return mapperName(s.label) == path.Base(device) }
	case partitionName.MatchString(device):
		m, of := partitionName.FindStringSubmatch(device), partitionName.FindStringSubmatch(top)
		if of != nil && of[1] == m[1] && root == "partition "+of[2] {
			is = func(s location) bool { return s.label == "partition "+m[2] }
		}
	default: // /dev/GROUP/VOLUME
		is = func(s location) bool { _, lv, ok := strings.Cut(s.label, "lvm "); return ok && "/dev/"+lv == device }
	}
	if i := slices.IndexFunc(locations, is); i >= 0 {
		return &locations[i]
	}
	return nil
}

// mapperName returns a logical volume's name in /dev/mapper, where hyphens in the group and volume names are doubled.
func mapperName(label string) string {
	_, lv, _ := strings.Cut(label, "lvm ")
	group, volume, ok := strings.Cut(lv, "/")
	if !ok {
		return ""
	}
	double := func(s string) string { return strings.ReplaceAll(s, "-", "--") }
	return double(group) + "-" + double(volume)
}

// identity returns a file system's UUID and label, or empty strings if its reader does not provide them.
func identity(s fs.FileSystem) (uuid, name string) {
	if i, ok := s.(interface{ Identity() (uuid, name string) }); ok {
		return i.Identity()
	}
	return "", ""
}
