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

// Files looks up the files of a volume by path. It reads only the directories along the path,
// however many files there are. The volume must not change while Files is in use. It is safe for
// concurrent use only if the View is.
type Files struct {
	// IgnoreJournal allows reading from a file system whose journal was not replayed completely.
	// Content may then be outdated or wrong.
	IgnoreJournal bool

	name      string
	systems   []layout.Found
	locations []location
	unread    []layout.Unreadable
	mounts    map[string]*mount // by mount point
	images    []*layout.Image
	rivals    []string // labels of the roots if the volume has several machines; mounts is then nil
}

// OpenFiles finds the file systems on a volume of size bytes, and their mount points.
func OpenFiles(ctx context.Context, r fs.View, size int64) (*Files, error) {
	found, err := layout.Find(r, size, true, nil)
	if err != nil {
		return nil, err
	}
	return newFiles(ctx, found, make([]layout.Disk, 1))
}

// OpenMachine is OpenFiles for the first of a machine's disks, with the file systems and parts of
// logical volumes that it uses on the others. It reads those disks only if the first one refers to
// them.
func OpenMachine(ctx context.Context, disks []layout.Disk) (*Files, error) {
	alone, err := OpenFiles(ctx, disks[0], disks[0].Size)
	if err != nil || !alone.needsOtherDisks(ctx) {
		return alone, err
	}

	found, err := layout.FindOnDisks(disks)
	if err != nil {
		return nil, err
	}

	f, err := newFiles(ctx, found, disks)
	if err == nil && f.mounts == nil && f.rivals == nil && alone.mounts != nil {
		alone.images = f.images
		return alone, nil
	}

	return f, err
}

func newFiles(ctx context.Context, found *layout.Layout, disks []layout.Disk) (*Files, error) {
	f := &Files{
		name:      found.Name(),
		systems:   found.Systems,
		unread:    found.Unread,
		images:    found.Images,
		locations: describeSystems(found),
	}

	root, rivals, err := rootOf(ctx, found, f.locations)
	f.rivals = rivals
	if root != nil {
		err = f.mountAll(ctx, root.index, disks)
	}
	return f, err
}

// FileSystem summarizes the volume's layout for the user. It returns "" if nothing was recognized.
func (f *Files) FileSystem() string { return f.name }

// SeveralSystems reports whether the volume may hold several machines, so that every path must
// start with a label.
func (f *Files) SeveralSystems() bool { return f.rivals != nil }

// ReplayWarning explains to the user why a file system's journal was not replayed completely. It
// returns "" if none has this problem.
func (f *Files) ReplayWarning() string {
	for _, s := range f.systems {
		if s.Replayed.Cut != "" {
			return s.Replayed.Cut
		}
	}
	return ""
}

// Unreadable returns a message for each part of the volume whose files cannot be read.
func (f *Files) Unreadable() []string {
	var out []string
	for _, u := range f.unread {
		out = append(out, strings.TrimSuffix(fmt.Sprintf("%s (%s) is not read: %s", cmp.Or(u.Label, "the volume"), u.Kind, u.Why), ": "))
	}
	return out
}

// PathWarning explains to the user why the machine may see other files at path p than Files does.
// It returns "" if there is no sign of that.
func (f *Files) PathWarning(p string) string {
	switch file, err := f.locate(p); {
	case err != nil:
		return err.Error()
	case file == nil:
		return strings.Join(f.Unreadable(), "; ")
	}
	return ""
}

// Entry is a name in a directory.
type Entry struct {
	Name   string
	Path   string // path by which Find and List reach the entry, or Image if it is a logical volume
	Inode  *fs.Inode
	Target string // of a symbolic link; "" if it cannot be read
}

// Listing is the content of a directory.
type Listing struct {
	Entries []Entry // sorted by name, with directories first
	Partial bool    // entries are missing, because the directory is damaged or too large
	// Unreplayed explains why the journal of the directory's file system was not replayed
	// completely. It is "" if it was.
	Unreplayed string
}

// List returns the content of a directory, or nil if it does not exist. The listing of "/" also
// includes the file systems whose mount points are unknown, and the logical volumes if there is no
// root. Its errors are those of Find.
func (f *Files) List(ctx context.Context, dir string) (*Listing, error) {
	if f.SeveralSystems() && path.IsAbs(dir) && path.Clean(dir) != "/" {
		return nil, f.ambiguous(dir)
	}

	dir, err := f.follow(ctx, cmp.Or(dir, "/"))
	if err != nil {
		return nil, err
	}

	d, err := f.at(ctx, dir)
	isRoot, out := path.Clean(dir) == "/", &Listing{}
	switch {
	case err != nil:
		return nil, err
	case d != nil && d.Inode.Type == fs.Dir:
		err = f.children(ctx, d, out.add)
		out.Partial, out.Unreplayed = out.Partial || d.Inode.Partial, d.on.Replayed.Cut
	case !isRoot:
		return nil, nil
	}

	if isRoot && err == nil {
		var others []Entry
		others, err = f.unmounted()
		out.Entries = slices.Concat(out.Entries, others, f.imageEntries())
	}

	slices.SortFunc(out.Entries, func(a, b Entry) int {
		return cmp.Or(cmp.Compare(b2i(b.Inode.Type == fs.Dir), b2i(a.Inode.Type == fs.Dir)), cmp.Compare(a.Name, b.Name))
	})

	return out, err
}

func (l *Listing) add(name string, file *FileAt) (err error) {
	if file.Inode == nil {
		l.Partial = true
		return nil
	}

	e := Entry{Name: name, Path: file.Path, Inode: file.Inode}
	if file.Inode.Type == fs.Symlink {
		if e.Target, err = file.Readlink(); err != nil && !errors.Is(err, ErrUnreadable) {
			return err
		}
	}

	e.Inode.Runs, e.Inode.Nodes, e.Inode.Inline = nil, nil, nil // save memory, because a directory can have many entries
	l.Entries = append(l.Entries, e)
	return nil
}

func b2i(b bool) int {
	if b {
		return 1
	}
	return 0
}

// children calls visit for each entry of a directory, in order of name. A mount point stands for
// the root of the mounted file system. An entry whose inode is not in use has no Inode. If entries
// are missing or have invalid names, dir.Inode.Partial is set.
func (f *Files) children(ctx context.Context, dir *FileAt, visit func(name string, file *FileAt) error) error {
	names := map[string]uint64{}
	err := dir.on.ReadDir(dir.Inode, func(name []byte, child uint64) bool {
		switch _, twice := names[string(name)]; {
		case dir.on.Reserved(child):
		case twice || len(names) == maxFiles || !validName(string(name)):
			dir.Inode.Partial = true
		default:
			names[string(name)] = child
		}
		return true
	})
	if err != nil {
		return err
	}

	for _, name := range slices.Sorted(maps.Keys(names)) {
		if err := ctx.Err(); err != nil {
			return err
		}

		file := f.fileIn(dir.mount, path.Join(dir.inner, name), path.Join(dir.Path, name))
		if m := f.mounts[file.Path]; m != nil && m.unresolved == nil {
			file = f.fileIn(m, m.inner, file.Path)
			file.Inode, err = lookUp(ctx, file.on, m.inner)
		} else {
			file.Inode, err = file.on.Inode(names[name])
		}

		if err == nil {
			err = visit(name, file)
		}
		if err != nil {
			return err
		}
	}

	return nil
}

// validName reports whether a name is one component of a path.
func validName(name string) bool {
	return name != "" && name != "." && name != ".." && !strings.ContainsAny(name, "/\x00")
}

// unmounted returns an entry for each file system whose mount point is unknown.
func (f *Files) unmounted() ([]Entry, error) {
	var out []Entry
	for i, s := range f.systems {
		if f.locations[i].mount != "" {
			continue
		}
		root, err := s.Inode(s.Root())
		if err != nil {
			return nil, err
		}
		if root != nil {
			out = append(out, Entry{Name: f.locations[i].label, Path: f.locations[i].outside("/"), Inode: root})
		}
	}

	return out, nil
}

// FileAt is a file that Find has located.
type FileAt struct {
	Path  string // path as the machine sees it
	Inode *fs.Inode

	on            layout.Found
	mount         *mount
	inner         string // path within the file system
	ignoreJournal bool
}

func (f *Files) fileIn(m *mount, inner, outer string) *FileAt {
	return &FileAt{Path: outer, on: f.systems[m.system], mount: m, inner: inner, ignoreJournal: f.IgnoreJournal}
}

// FileID identifies a file on its volume. Hard links have the same FileID.
type FileID struct {
	system int
	inode  uint64
}

// ID returns the file's identity.
func (f *FileAt) ID() FileID { return FileID{f.mount.system, f.Inode.Number} }

// Find returns the file at path p, or nil if there is none. It follows symbolic links in all but
// the last component, and in the last one too if p ends with a slash. The error may be a MountError
// or an AmbiguousError.
func (f *Files) Find(ctx context.Context, p string) (*FileAt, error) {
	if f.SeveralSystems() && path.IsAbs(p) {
		return nil, f.ambiguous(p)
	}
	dir, name := path.Split(p)
	dir, err := f.follow(ctx, dir)
	if err != nil || dir == "" {
		return nil, err
	}
	return f.at(ctx, dir+"/"+name)
}

func (f *Files) at(ctx context.Context, p string) (*FileAt, error) {
	file, err := f.locate(p)
	if file == nil {
		return nil, err
	}
	if file.Inode, err = lookUp(ctx, file.on, file.inner); file.Inode == nil {
		return nil, err
	}
	return file, nil
}

// Runs are the locations of the file's content on the volume, in address order.
func (f *FileAt) Runs() []fs.Run {
	var out []fs.Run
	for _, r := range f.Inode.Runs {
		f.on.OnVolume(r.Off, r.Len, func(in, at, n int64) {
			out = append(out, fs.Run{
				File: r.File + in - r.Off,
				Off:  at,
				Len:  n,
			})
		})
	}

	slices.SortFunc(out, func(a, b fs.Run) int { return cmp.Compare(a.Off, b.Off) })
	return out
}

// lookUp returns the inode at the clean path p of a file system, or nil if there is none. It does
// not follow symbolic links. On NTFS, it accepts another case, as Windows does, but prefers the
// exact name.
func lookUp(ctx context.Context, s layout.Found, p string) (*fs.Inode, error) {
	ignoresCase := s.Kind() == "ntfs"
	at, err := s.Inode(s.Root())
	for rest := p; err == nil && at != nil && rest != "/" && rest != ""; {
		if err := ctx.Err(); err != nil {
			return nil, err
		}

		var name string
		name, rest = first(rest)
		child, found := uint64(0), false
		err = s.ReadDir(at, func(b []byte, number uint64) bool {
			exact := string(b) == name
			similar := ignoresCase && !found && strings.EqualFold(string(b), name)
			if s.Reserved(number) || (!exact && !similar) {
				return true
			}
			child, found = number, true
			return !exact
		})
		if err != nil || !found {
			return nil, err
		}

		at, err = s.Inode(child)
	}

	if err != nil {
		return nil, fmt.Errorf("%s: %w", p, err)
	}
	return at, nil
}

// first splits "/a/b" into "a" and "/b".
func first(p string) (name, rest string) {
	p = p[1:]
	for i := range len(p) {
		if p[i] == '/' {
			return p[:i], p[i:]
		}
	}
	return p, ""
}
