package origin

import (
	"context"
	"slices"

	"github.com/weirstor/weir/classify/fs/layout"
)

// rootSystem is a file system that a machine mounts at "/".
type rootSystem struct {
	index int // in Layout.Systems
	table []fstabEntry
}

// rootOf returns the root file system of the volume's only machine, or nil. If the volume may hold
// several machines, none of them owns the path "/", and rivals has the labels of the roots that can
// be read.
func rootOf(ctx context.Context, found *layout.Layout, locations []location) (root *rootSystem, rivals []string, err error) {
	roots, err := findRoots(ctx, found, locations)
	if err != nil {
		return nil, nil, err
	}
	if len(roots) == 0 {
		roots = soleFileSystem(found)
	}
	if len(roots) == 1 && !mayHaveOtherMachines(found, locations[roots[0].index].label) {
		return &roots[0], nil, nil
	}

	for _, r := range roots {
		rivals = append(rivals, locations[r.index].label)
	}

	return nil, rivals, nil
}

// findRoots returns the file systems that contain Windows, or an fstab with a root. A backup copy,
// whose fstab mounts another file system of the volume at "/", is left out. A root on another disk
// counts only if the first disk has its /boot, and no root that mounts itself.
func findRoots(ctx context.Context, found *layout.Layout, locations []location) (roots []rootSystem, _ error) {
	firstHasRoot := false
	for i, s := range found.Systems {
		table, err := readFstab(ctx, s)
		top := rootDevice(table)
		bootsFromFirst := func(e fstabEntry) bool {
			if e.dir != "/boot" {
				return false
			}
			boot := named(locations, e.device, top, locations[i])
			return boot >= 0 && locations[boot].disk == 0
		}

		if s.Disk != 0 && (firstHasRoot || !slices.ContainsFunc(table, bootsFromFirst)) {
			continue
		}
		if err != nil {
			return nil, err
		}

		windows, err := hasWindows(ctx, s)
		if err != nil {
			return nil, err
		}

		mountsItself := top != "" && named(locations[i:i+1], top, top, locations[i]) >= 0
		mountsUnknown := top != "" && named(locations, top, top, locations[i]) < 0
		mirrored := slices.ContainsFunc(roots, func(r rootSystem) bool { return locations[r.index].mirrors(locations[i]) })
		if (windows || mountsItself || mountsUnknown) && !mirrored {
			roots = append(roots, rootSystem{i, table})
		}
		if mountsItself && s.Disk == 0 {
			firstHasRoot = true
		}
	}

	return roots, nil
}

func hasWindows(ctx context.Context, s layout.Found) (bool, error) {
	if s.Kind() != "ntfs" {
		return false, nil
	}
	dir, err := lookUp(ctx, s, "/Windows/System32")
	return dir != nil, err
}

// soleFileSystem returns the only file system of the first disk, unless the root could be in a part
// that cannot be read.
func soleFileSystem(found *layout.Layout) (own []rootSystem) {
	for i, s := range found.Systems {
		if s.Disk == 0 {
			own = append(own, rootSystem{index: i})
		}
	}
	if len(own) != 1 || slices.ContainsFunc(found.Unread, layout.Unreadable.MayBeRoot) {
		return nil
	}
	return own
}

// mayHaveOtherMachines reports whether the volume with this root may also have machines whose files
// cannot be read. A logical volume with a partition table is the disk of a VM. If the root is on
// such a disk, any other logical volume may belong to another VM.
func mayHaveOtherMachines(found *layout.Layout, root string) bool {
	for _, disk := range found.Images {
		if !disk.Partitioned || disk.Disk != 0 {
			continue
		}
		beside := func(m *layout.Image) bool { return !disk.Contains(m.Label) && !m.Contains(root) }
		unreadInside := func(u layout.Unreadable) bool { return u.MayBeRoot() && disk.Contains(u.Label) }
		if disk.Contains(root) && slices.ContainsFunc(found.Images, beside) {
			return true
		}
		if !disk.Contains(root) && slices.ContainsFunc(found.Unread, unreadInside) {
			return true
		}
	}

	return false
}

// AmbiguousError is the error for a name that could belong to several machines on one volume.
type AmbiguousError struct {
	// Choices has the unambiguous form of the name for each machine that can be read. It is not
	// empty.
	Choices []string
}

func (e *AmbiguousError) Error() string {
	return "the volume holds several systems or VM disks, and the name does not say which one is meant"
}

// ambiguous returns the error for the absolute path p on a volume with several machines.
func (f *Files) ambiguous(p string) error {
	e := &AmbiguousError{}
	for _, label := range f.rivals {
		e.Choices = append(e.Choices, label+":"+p)
	}
	return e
}
