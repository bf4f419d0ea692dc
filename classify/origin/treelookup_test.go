package origin

import (
	"path"
	"strings"

	"github.com/weirstor/weir/classify/fs"
)

// Paths returns the path of each of the file's hard links, in the form that Path uses.
func (f *File) Paths() []string {
	out := make([]string, 0, len(f.names))
	for _, n := range f.names {
		out = append(out, f.system.outside(f.system.named(n)))
	}
	return out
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

// inside is the inverse of outside. It finds the file system for a path of the volume by label or
// mount point, and returns its index and the path within it. The index is -1 if there is none.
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
