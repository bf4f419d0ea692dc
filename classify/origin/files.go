package origin

import (
	"cmp"
	"context"
	"fmt"
	"path"
	"slices"
	"strings"

	"github.com/weirstor/weir/classify/fs"
	"github.com/weirstor/weir/classify/fs/layout"
)

// Files looks up the files of a volume by path. It reads only the directories along the path, however many files there
// are. The volume must not change while Files is in use. It is safe for concurrent use only if the View is.
type Files struct {
	name      string
	systems   []layout.Found
	locations []location
	unread    []layout.Unreadable
	absent    []fstabEntry
}

// OpenFiles finds the file systems on a volume of size bytes, and their mount points.
func OpenFiles(ctx context.Context, r fs.View, size int64) (*Files, error) {
	found, err := layout.Find(r, size, true, nil)
	if err != nil {
		return nil, err
	}
	f := &Files{name: found.Name(), systems: found.Systems, unread: found.Unread}
	f.locations, f.absent, err = locationsOf(ctx, found)
	return f, err
}

// FileSystem summarizes the volume's layout for the user. It returns "" if nothing was recognized.
func (f *Files) FileSystem() string { return f.name }

// Unreplayed reports whether a file system is read without replaying its log, so that recent changes may be missing.
func (f *Files) Unreplayed() bool {
	return slices.ContainsFunc(f.systems, func(s layout.Found) bool { return s.Kind() == "ntfs" })
}

// ReplayWarning explains to the user why a file system's journal was not replayed completely. It returns "" if none has this
// problem.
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

// PathWarning explains to the user why the machine may see other files at path p than Files does. It returns "" if there is no
// sign of that.
func (f *Files) PathWarning(p string) string {
	i, _ := inside(f.locations, p)
	if i < 0 {
		return strings.Join(f.Unreadable(), "; ")
	}
	for _, e := range f.absent {
		if strings.HasPrefix(path.Clean(p)+"/", e.dir+"/") && len(e.dir) > len(f.locations[i].mount) {
			return fmt.Sprintf("the machine mounts %q (%q) at %q, which is not found among the file systems that are read", e.device, e.kind, e.dir)
		}
	}
	return ""
}

// Entry is a name in a directory.
type Entry struct {
	Name  string
	Path  string // path by which Find and List reach the entry
	Inode *fs.Inode
}

// List returns the entries of a directory, sorted by name with directories first. there is false if the directory does
// not exist. The listing of "/" also includes the file systems whose mount points are unknown.
func (f *Files) List(ctx context.Context, dir string) (out []Entry, there bool, err error) {
	if dir == "" {
		dir = "/"
	}
	if dir, err = f.follow(ctx, dir); err != nil {
		return nil, false, err
	}
	if path.Clean(dir) == "/" {
		if out, err = f.unmounted(); err != nil {
			return nil, false, err
		}
	}
	i, rest := inside(f.locations, dir)
	if i < 0 {
		return out, path.Clean(dir) == "/", nil
	}
	s := f.systems[i]
	d, err := lookUp(ctx, s, rest)
	if err != nil || d == nil || d.Type != fs.Dir {
		return nil, false, err
	}
	names, err := namesIn(s, d)
	if err != nil {
		return nil, false, err
	}
	for name, number := range names {
		if err := ctx.Err(); err != nil {
			return nil, false, err
		}
		at := f.locations[i].outside(path.Join(rest, name))
		ino, err := f.mountedOr(at, s, number)
		if err != nil {
			return nil, false, err
		}
		if ino != nil {
			ino.Runs, ino.Nodes, ino.Inline = nil, nil, nil // save memory, because a directory can have many entries
			out = append(out, Entry{name, at, ino})
		}
	}
	slices.SortFunc(out, func(a, b Entry) int {
		if (a.Inode.Type == fs.Dir) != (b.Inode.Type == fs.Dir) {
			return cmp.Compare(b2i(b.Inode.Type == fs.Dir), b2i(a.Inode.Type == fs.Dir))
		}
		return cmp.Compare(a.Name, b.Name)
	})
	return out, true, nil
}

func b2i(b bool) int {
	if b {
		return 1
	}
	return 0
}

// namesIn maps the names in a directory to inode numbers. It omits reserved inodes.
func namesIn(s layout.Found, d *fs.Inode) (map[string]uint64, error) {
	names := map[string]uint64{}
	err := s.ReadDir(d, func(name []byte, child uint64) bool {
		if !s.Reserved(child) {
			names[string(name)] = child
		}
		return len(names) < maxFiles
	})
	return names, err
}

// mountedOr returns the root of the file system mounted at the path at, or the given inode of s if that is not a mount
// point.
func (f *Files) mountedOr(at string, s layout.Found, number uint64) (*fs.Inode, error) {
	if i := slices.IndexFunc(f.locations, func(p location) bool { return p.mount == at }); i >= 0 {
		return f.systems[i].Inode(f.systems[i].Root())
	}
	return s.Inode(number)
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
			out = append(out, Entry{f.locations[i].label, f.locations[i].outside("/"), root})
		}
	}
	return out, nil
}

// FileAt is a file that Find has located.
type FileAt struct {
	Path  string // path as the machine sees it
	Inode *fs.Inode

	on layout.Found
}

// Find returns the file at path p, or nil if there is none. It follows symbolic links in all but the last component.
func (f *Files) Find(ctx context.Context, p string) (*FileAt, error) {
	dir, name := path.Split(p)
	if found, err := f.at(ctx, p); found != nil || err != nil || dir == "" {
		return found, err
	}
	dir, err := f.follow(ctx, dir)
	if err != nil {
		return nil, err
	}
	return f.at(ctx, dir+"/"+name)
}

func (f *Files) at(ctx context.Context, p string) (*FileAt, error) {
	i, rest := inside(f.locations, p)
	if i < 0 {
		return nil, nil
	}
	ino, err := lookUp(ctx, f.systems[i], rest)
	if err != nil || ino == nil {
		return nil, err
	}
	return &FileAt{Path: f.locations[i].outside(rest), Inode: ino, on: f.systems[i]}, nil
}

// Runs are the locations of the file's content on the volume, in address order.
func (f *FileAt) Runs() []fs.Run {
	var out []fs.Run
	for _, r := range f.Inode.Runs {
		f.on.OnVolume(r.Off, r.Len, func(in, at, n int64) { out = append(out, fs.Run{File: r.File + in - r.Off, Off: at, Len: n}) })
	}
	slices.SortFunc(out, func(a, b fs.Run) int { return cmp.Compare(a.Off, b.Off) })
	return out
}

// lookUp returns the inode at the clean path p of a file system, or nil if there is none. It does not follow symbolic
// links.
func lookUp(ctx context.Context, s layout.Found, p string) (*fs.Inode, error) {
	at, err := s.Inode(s.Root())
	for rest := p; err == nil && at != nil && rest != "/" && rest != ""; {
		if err := ctx.Err(); err != nil {
			return nil, err
		}
		var name string
		name, rest = first(rest)
		child, found := uint64(0), false
		err = s.ReadDir(at, func(b []byte, number uint64) bool {
			if string(b) == name && !s.Reserved(number) {
				child, found = number, true
			}
			return !found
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
