package attach

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"golang.org/x/sys/unix"
)

// stack is an NBD device and the block devices that are built on it, such as partitions and logical
// volumes.
type stack struct {
	devices []string // paths below /dev
	top     []string // the devices on which no other one is built
}

// stackOn reads the stack of an NBD device from sysfs.
func stackOn(index int) stack {
	var s stack
	s.add(filepath.Base(path(index)))
	return s
}

func (s *stack) add(name string) {
	dir := "/sys/class/block/" + name
	partitions, _ := filepath.Glob(dir + "/" + name + "p*") // the patterns are valid
	holders, _ := filepath.Glob(dir + "/holders/*")
	above := slices.Concat(partitions, holders)

	s.devices = append(s.devices, "/dev/"+name)
	if len(above) == 0 {
		s.top = append(s.top, "/dev/"+name)
	}

	for _, entry := range above {
		s.add(filepath.Base(entry))
	}
}

// unescapeMount decodes a path in /proc/self/mounts; see getmntent(3).
var unescapeMount = strings.NewReplacer(`\040`, " ", `\011`, "\t", `\012`, "\n", `\134`, `\`)

// mounts returns the mount points of the stack's file systems, the newest first.
func (s stack) mounts() (dirs []string) {
	table, _ := os.ReadFile("/proc/self/mounts") // without it, release still finds the devices busy
	for line := range strings.Lines(string(table)) {
		fields := strings.Fields(line)
		if len(fields) < 2 || !strings.HasPrefix(fields[0], "/dev/") {
			continue
		}

		source, err := filepath.EvalSymlinks(unescapeMount.Replace(fields[0]))
		if err == nil && slices.Contains(s.devices, source) {
			dirs = append(dirs, unescapeMount.Replace(fields[1]))
		}
	}

	slices.Reverse(dirs)
	return dirs
}

// release unmounts the stack's file systems and flushes its devices. It returns ErrBusy while one
// of them is in use.
func (s stack) release() error {
	for _, dir := range s.mounts() {
		// A failure is no harm if another process has just unmounted the file system.
		if err := unix.Unmount(dir, 0); err != nil && slices.Contains(s.mounts(), dir) {
			return fmt.Errorf("%w: unmount %s: %w", ErrBusy, dir, err)
		}
	}

	// A virtual machine opens its disk without claiming it exclusively.
	descriptors, _ := filepath.Glob("/proc/[0-9]*/fd/*")
	for _, descriptor := range descriptors {
		if target, _ := os.Readlink(descriptor); slices.Contains(s.devices, target) {
			return fmt.Errorf("%w: %s is open as %s", ErrBusy, target, descriptor)
		}
	}

	// The exclusive open also fails for a file system that is only in another mount namespace, or
	// that is still being unmounted.
	for _, device := range s.top {
		if err := writeBack(device); err != nil && !errors.Is(err, os.ErrNotExist) {
			return err
		}
	}

	return nil
}

// syncMounts writes the cached data of the stack's file systems.
func (s stack) syncMounts() error {
	for _, dir := range s.mounts() {
		f, err := os.Open(dir)
		if err != nil {
			return err
		}

		err = unix.Syncfs(int(f.Fd()))
		_ = f.Close()
		if err != nil {
			return err
		}
	}

	return nil
}
