package origin

import (
	"fmt"
	"strings"
)

// maxPathDepth limits the number of directories in a path, so that a cycle of directories cannot
// cause an endless loop.
const maxPathDepth = 256

// Path returns the file's first path as the machine sees it, such as "/home/a". If the mount point
// is unknown, the path starts with the file system's label: "partition 2:/home/a". A file without a
// name is "<inode N>".
func (f *File) Path() string { return f.system.outside(f.system.path(f)) }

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
