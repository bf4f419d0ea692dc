package origin

import (
	"fmt"
	"strings"

	"github.com/weirstor/weir/classify/fs"
)

// maxPathDepth limits the number of directories in a path, so that a cycle of directories cannot cause an endless loop.
const maxPathDepth = 256

// Path returns the file's first path as the machine sees it, such as "/home/a". If the mount point is unknown, the path
// starts with the file system's label: "partition 2:/home/a". A file without a name is "<inode N>".
func (f *File) Path() string { return f.system.outside(f.system.path(f)) }

// Paths returns the path of each of the file's hard links, in the form that Path uses.
func (f *File) Paths() []string {
	out := make([]string, 0, len(f.names))
	for _, n := range f.names {
		out = append(out, f.system.outside(f.system.named(n)))
	}
	return out
}

func (s *system) path(f *File) string {
	if f.Number == s.root {
		return "/"
	}
	if len(f.names) == 0 {
		return fmt.Sprintf("<inode %d>", f.Number)
	}
	return s.named(f.names[0])
}

// named builds the path of a directory entry by walking up to the root.
func (s *system) named(n name) string {
	parts := []string{n.name}
	for dir := n.dir; dir != s.root; {
		d := s.files[dir]
		if d == nil || len(d.names) == 0 || len(parts) > maxPathDepth {
			parts = append(parts, fmt.Sprintf("<inode %d>", dir))
			return join(parts)
		}
		parts = append(parts, d.names[0].name)
		dir = d.names[0].dir
	}
	return "/" + join(parts)
}

// join joins the parts with "/" in reverse order.
func join(parts []string) string {
	var b strings.Builder
	for i := len(parts) - 1; i >= 0; i-- {
		b.WriteString(parts[i])
		if i > 0 {
			b.WriteByte('/')
		}
	}
	return b.String()
}

// File finds a file by one of its paths; nil if there is none.
func (t *Tree) File(p string) *File {
	locations := make([]location, len(t.systems))
	for i, s := range t.systems {
		locations[i] = s.location
	}
	i, rest := inside(locations, p)
	if i < 0 {
		return nil
	}
	return t.systems[i].file(rest)
}

// file finds a file by a clean path of the file system.
func (s *system) file(p string) *File {
	if p == "/" {
		return s.files[s.root]
	}
	for _, f := range s.files {
		for _, n := range f.names {
			if strings.HasSuffix(p, "/"+n.name) && s.named(n) == p {
				return f
			}
		}
	}
	return nil
}

// Runs are the locations of the file's content on the volume, in address order.
func (t *Tree) Runs(f *File) []fs.Run {
	var out []fs.Run
	for _, o := range t.owned {
		if o.of == f && o.file >= 0 {
			out = append(out, fs.Run{File: o.file, Off: o.off, Len: o.n})
		}
	}
	return out
}
