package host

import (
	"cmp"
	"os"
	"path/filepath"
	"strconv"
	"strings"
)

// Host is a server's file tree. Root is empty except in tests.
type Host struct{ Root string }

// Path returns where an absolute path of the server is.
func (h Host) Path(parts ...string) string { return h.Root + filepath.Join(parts...) }

// text returns a file's content without surrounding white space, or "" if it cannot be read.
func (h Host) text(parts ...string) string {
	b, _ := os.ReadFile(h.Path(parts...))
	return strings.TrimSpace(string(b))
}

// number returns 0 if the file does not hold a number.
func (h Host) number(parts ...string) int64 {
	n, _ := strconv.ParseInt(h.text(parts...), 10, 64)
	return n
}

func (h Host) has(parts ...string) bool {
	_, err := os.Stat(h.Path(parts...))
	return err == nil
}

// glob returns the matching paths of the server, sorted.
func (h Host) glob(parts ...string) []string {
	paths, _ := filepath.Glob(h.Path(parts...)) // the patterns are valid
	for i := range paths {
		paths[i] = strings.TrimPrefix(paths[i], h.Root)
	}
	return paths
}

// resolve follows symbolic links. It returns "" if the path does not exist.
func (h Host) resolve(parts ...string) string {
	path, _ := filepath.EvalSymlinks(h.Path(parts...))
	return strings.TrimPrefix(path, h.Root)
}

// Identity returns a value that differs between this server and a copy of its disks that runs
// elsewhere. If the firmware has no system UUID, it only distinguishes installations.
func (h Host) Identity() string {
	return strings.ToLower(cmp.Or(h.SystemUUID(), h.text("/etc/machine-id"), "unknown"))
}

// SystemUUID returns the firmware's system UUID as the kernel prints it, or "".
func (h Host) SystemUUID() string { return h.text("/sys/class/dmi/id/product_uuid") }

// HasSystemd reports whether systemd is the server's service manager.
func (h Host) HasSystemd() bool { return h.has("/run/systemd/system") }
