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

// location is where a file system lies, on the volume and on the machine.
type location struct {
	label    string // on the volume: "partition 2"
	id, name string // UUID, and what people call it
	mount    string // where the machine has it; "": not known, its paths begin with the label
}

// outside is a path of the file system as one of the volume.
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

// inside finds the file system that a path of the volume leads to, by its label or by where the machine has it, and the path there; -1: none.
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

// fstabMax bounds what is read of a table of mounts.
const fstabMax = 1 << 20

// locationsOf finds out where the machine itself has its file systems, so that paths are those that people know from there. Those that its table
// of mounts (fstab(5)) does not name keep their label; absent are the lines of the table that name none of them.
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

// rootOf finds "/", and its table. Best is a file system whose table names itself: a copy of a root has a table too. Then comes one whose
// table names no other one here, or that has Windows; then the only one, unless the root may be in what is not read. nil: there is none.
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
	if root == nil && len(locations) == 1 && !slices.ContainsFunc(found.Unread, layout.Unread.MayBeRoot) {
		root = &locations[0]
	}
	return root, table, nil
}

// rootDevice is what a table mounts at "/"; "" if nothing.
func rootDevice(table []fstabEntry) string {
	if i := slices.IndexFunc(table, func(e fstabEntry) bool { return e.dir == "/" }); i >= 0 {
		return table[i].device
	}
	return ""
}

// fstabEntry is a line of a table of mounts.
type fstabEntry struct{ device, dir, kind string }

// readFstab returns nothing where there is no table that can be read.
func readFstab(ctx context.Context, s layout.Found) ([]fstabEntry, error) {
	ino, err := lookUp(ctx, s, "/etc/fstab")
	if err != nil || ino == nil || ino.Size > fstabMax || unreadable(ino) != "" {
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

// unescape puts back what may not stand in a word of the table.
func unescape(s string) string {
	return octal.ReplaceAllStringFunc(s, func(o string) string {
		n, _ := strconv.ParseUint(o[1:], 8, 16)
		return string([]byte{byte(n)})
	})
}

var partitionName = regexp.MustCompile(`^/dev/([^/]*?\d+p|[^/]*?[^\d/])(\d+)$`)

// named finds the file system that a table means by a device. Names like /dev/sda2 count only on the disk of top, the device of the root, and
// only if that one is right.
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

// mapperName is what the device mapper calls a logical volume: a hyphen in its names is doubled.
func mapperName(label string) string {
	_, lv, _ := strings.Cut(label, "lvm ")
	group, volume, ok := strings.Cut(lv, "/")
	if !ok {
		return ""
	}
	double := func(s string) string { return strings.ReplaceAll(s, "-", "--") }
	return double(group) + "-" + double(volume)
}

// identity returns "" for what a file system does not know of its UUID and the name that people gave it.
func identity(s fs.FileSystem) (uuid, name string) {
	if i, ok := s.(interface{ Identity() (uuid, name string) }); ok {
		return i.Identity()
	}
	return "", ""
}
