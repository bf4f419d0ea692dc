package origin

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"path"
	"slices"
	"strings"

	"github.com/weirstor/weir/classify/fs"
	"github.com/weirstor/weir/classify/fs/layout"
)

// mountsMax limits the mounts that are resolved. Paths below any further ones are refused.
const mountsMax = 1024

// wholeVolume is the label by which a path names a file system that fills its volume.
const wholeVolume = "volume"

// mount says what the machine sees at a mount point: the path inner of a file system, unless the
// mount is unresolved.
type mount struct {
	system     int
	inner      string
	unresolved *MountError
}

// MountError is the error for a path at or below a mount point whose content is not known. The
// files that such a mount hides are not those that the machine has seen.
type MountError struct {
	entry fstabEntry
	why   string
}

func (e *MountError) Error() string {
	return fmt.Sprintf("the machine mounts %q (%q) at %q, %s", e.entry.device, e.entry.kind, e.entry.dir, e.why)
}

func unresolved(e fstabEntry, why string) *mount { return &mount{unresolved: &MountError{e, why}} }

// resolve returns the mount that contains the absolute path p, or nil, and p's path within the
// mounted file system.
func (f *Files) resolve(p string) (*mount, string) {
	p = path.Clean(p)
	for dir := p; path.IsAbs(dir); dir = path.Dir(dir) {
		if m := f.mounts[dir]; m != nil {
			return m, path.Join(m.inner, p[len(dir):])
		} else if dir == "/" {
			break
		}
	}
	return nil, ""
}

// Absolute returns p with its first slash, which follows the label if p starts with one.
func (f *Files) Absolute(p string) string {
	for _, s := range f.locations {
		label := cmp.Or(s.label, wholeVolume) + ":"
		if rest, ok := strings.CutPrefix(p, label); ok {
			return label + "/" + strings.TrimPrefix(rest, "/")
		}
	}

	if f.SeveralSystems() { // p may be meant as a logical volume, and no path starts with a slash
		return p
	}
	return "/" + strings.TrimPrefix(p, "/")
}

// locate returns the file at path p, without its inode, or nil. A path that starts with a label is
// not affected by mounts.
func (f *Files) locate(p string) (*FileAt, error) {
	for i, s := range f.locations {
		label := cmp.Or(s.label, wholeVolume) + ":"
		if rest, ok := strings.CutPrefix(p, label); ok && path.IsAbs(rest) {
			rest = path.Clean(rest)
			if m, inner := f.resolve(s.outside(rest)); m != nil && m.unresolved == nil && m.system == i && inner == rest {
				return f.fileIn(m, rest, s.outside(rest)), nil
			}
			return f.fileIn(&mount{system: i}, rest, label+rest), nil
		}
	}

	switch m, inner := f.resolve(p); {
	case m == nil:
		return nil, nil
	case m.unresolved != nil:
		return nil, m.unresolved
	default:
		return f.fileIn(m, inner, path.Clean(p)), nil
	}
}

// mountAll builds the machine's directory tree below the root file system.
func (f *Files) mountAll(ctx context.Context, root int, disks []layout.Disk) error {
	f.mounts, f.locations[root].mount = map[string]*mount{"/": {system: root, inner: "/"}}, "/"
	table, err := f.readMounts(ctx)
	if err != nil {
		return err
	}

	top := rootDevice(table)
	table = slices.DeleteFunc(table, func(e fstabEntry) bool { return e.dir == "/" })
	for _, e := range inMountOrder(table) {
		if len(f.mounts) >= mountsMax {
			f.mounts[e.dir] = unresolved(e, "and has too many mounts")
			continue
		}
		system := named(f.locations, e.device, top, f.locations[root])
		if system < 0 {
			system = f.byKernelName(e, disks)
		}
		if err := f.addMount(ctx, e, system); err != nil { // Damage below one mount leaves the others readable.
			f.mounts[e.dir] = unresolved(e, "which cannot be read: "+err.Error())
		}
	}

	return ctx.Err()
}

// readMounts returns the entries of /etc/fstab and of the administrator's mount units.
func (f *Files) readMounts(ctx context.Context) (table []fstabEntry, _ error) {
	read := func(p string, parse func(string) []fstabEntry) error {
		file, err := f.Find(ctx, p+"/")
		if file == nil {
			return err
		}
		text, err := readText(file.on, file.Inode)
		table = append(table, parse(text)...)
		return err
	}

	if err := read("/etc/fstab", parseFstab); err != nil {
		return nil, err
	}

	units, err := f.Find(ctx, "/etc/systemd/system/")
	if units == nil || units.Inode.Type != fs.Dir {
		return table, err
	}

	err = f.children(ctx, units, func(name string, unit *FileAt) error {
		if path.Ext(name) != ".mount" {
			return nil
		}
		return read(unit.Path, parseMountUnit)
	})
	return table, err
}

// inMountOrder puts each entry behind those that hold its mount point or the source of its bind
// mount, as systemd does.
func inMountOrder(table []fstabEntry) (ordered []fstabEntry) {
	pending := map[string][]fstabEntry{}
	for _, e := range table {
		pending[e.dir] = append(pending[e.dir], e)
	}

	var require func(p string)
	require = func(p string) {
		if len(p) <= 1 || len(p) > pathMax {
			return
		}

		require(path.Dir(p))
		entries := pending[p]
		delete(pending, p)

		for _, e := range entries {
			if e.binds() {
				require(path.Clean(e.device))
			}
			ordered = append(ordered, e)
		}
	}

	for _, binds := range []bool{false, true} { // A symbolic link can hide that a bind mount depends on a device.
		for _, e := range table {
			if e.binds() == binds {
				require(e.dir)
			}
		}
	}

	return ordered
}

// pathMax is the length of the longest path that Linux accepts.
const pathMax = 4096

// byKernelName returns the file system that a device such as /dev/vdb1 names, or -1. The kernel
// numbers disks in its own order, so the disk's name must agree, and no other disk may have a file
// system of that type in the same place.
func (f *Files) byKernelName(e fstabEntry, disks []layout.Disk) int {
	disk, isDevice := strings.CutPrefix(e.device, "/dev/")
	place, match := "", -1
	if m := partitionName.FindStringSubmatch(e.device); m != nil {
		disk, place = m[1], "partition "+m[2]
	}

	for i, s := range f.systems {
		name := disks[s.Disk].Name
		sameKind := e.kind == "auto" || strings.HasPrefix(e.kind, strings.TrimSuffix(s.Kind(), "4"))
		switch {
		case !isDevice || !sameKind || f.locations[i].mount == "/" || strings.TrimPrefix(strings.TrimPrefix(s.Label, name), ": ") != place:
		case match >= 0 || !strings.HasSuffix(name+"p", "-"+disk) && !strings.HasSuffix(name, "-"+disk):
			return -1
		default:
			match = i
		}
	}

	return match
}

// addMount adds an entry. system is the file system that its device names, or -1.
func (f *Files) addMount(ctx context.Context, e fstabEntry, system int) error {
	dir, err := f.follow(ctx, e.dir)
	if err != nil && !errors.As(err, new(*MountError)) {
		return err
	}

	e.dir = dir

	added := map[string]*mount{dir: {system: system, inner: "/"}}
	switch {
	case e.binds():
		if added, err = f.bind(ctx, e); err != nil {
			return err
		}
	case system < 0 || strings.Contains(e.options, "X-mount.subdir="):
		added[dir] = unresolved(e, "which is not found among the file systems that are read")
	}

	if earlier := f.mounts[dir]; earlier != nil && *earlier != *added[dir] {
		added = map[string]*mount{dir: unresolved(e, "and also something else")}
	} else if earlier == nil && e.optional() && added[dir].unresolved == nil {
		if hidden, err := f.List(ctx, dir); err != nil || hidden != nil && len(hidden.Entries) > 0 {
			added = map[string]*mount{dir: unresolved(e, "but only on request, and the directory has files of its own")}
		}
	}

	maps.Copy(f.mounts, added)
	if m := added[dir]; m.inner == "/" && f.locations[m.system].mount == "" {
		f.locations[m.system].mount = dir
	}
	return nil
}

// bind returns the mounts that a bind mount adds.
func (f *Files) bind(ctx context.Context, e fstabEntry) (map[string]*mount, error) {
	source, err := f.Find(ctx, e.device+"/")
	if source == nil {
		return nil, cmp.Or(err, errors.New("it does not exist"))
	}
	added := map[string]*mount{e.dir: {system: source.mount.system, inner: source.inner}}
	for dir, m := range f.mounts {
		if rest, below := strings.CutPrefix(dir, strings.TrimSuffix(source.Path, "/")+"/"); below && e.has("rbind") {
			added[path.Join(e.dir, rest)] = new(*m)
		}
	}
	return added, nil
}

// needsOtherDisks reports whether the machine's directory tree may continue on another disk.
func (f *Files) needsOtherDisks(ctx context.Context) bool {
	for _, m := range f.mounts {
		if m.unresolved != nil && m.unresolved.entry.holdsData() && m.unresolved.entry.kind != "vfat" {
			return true
		}
	}

	isBoot := func(s layout.Found) bool {
		grub, _ := lookUp(ctx, s, "/grub") // An unreadable directory is reported when a path leads through it.
		grub2, _ := lookUp(ctx, s, "/grub2")
		return grub != nil || grub2 != nil
	}

	return slices.ContainsFunc(f.unread, func(u layout.Unreadable) bool { return u.Kind == layout.LogicalVolume }) ||
		f.mounts["/boot"] == nil && slices.ContainsFunc(f.systems, isBoot)
}
