package vm

import (
	"fmt"
	"os"
	"strings"

	"golang.org/x/sys/unix"
)

// The counters of a block device, as described in Linux's Documentation/block/stat.rst. They take
// the place of a modification time.
const (
	sectorsRead      = 2
	sectorsWritten   = 6
	sectorsDiscarded = 13
)

func sysfsOf(device unix.Stat_t) string {
	return fmt.Sprintf("/sys/dev/block/%d:%d/", unix.Major(uint64(device.Rdev)), unix.Minor(uint64(device.Rdev)))
}

// readCounters returns "" for a counter that the kernel lacks.
func readCounters(sysfs string) ([]string, error) {
	stat, err := os.ReadFile(sysfs + "stat")
	return append(strings.Fields(string(stat)), make([]string, sectorsDiscarded+1)...), err
}

// countsRequests reports whether the counters of a block device advance. queue/iostats turns them
// off, but some drivers count although it is 0, so a read decides in that case.
func countsRequests(path string) bool {
	var st unix.Stat_t
	if unix.Stat(path, &st) != nil {
		return false
	}

	sysfs := sysfsOf(st)
	before, err := readCounters(sysfs)
	if err != nil {
		return false
	}

	setting, err := os.ReadFile(sysfs + "queue/iostats")
	if err != nil {
		setting, _ = os.ReadFile(sysfs + "../queue/iostats") // a partition has the setting of its disk
	}

	hasCounted := before[sectorsRead] != "0"
	if hasCounted && string(setting) == "1\n" {
		return true
	}
	if readUncached(path) != nil { // no round reads such a device by itself either
		return hasCounted
	}

	after, err := readCounters(sysfs)
	return err == nil && after[sectorsRead] != before[sectorsRead]
}

// readUncached reads the first page of a device.
func readUncached(path string) error {
	f, err := os.OpenFile(path, os.O_RDONLY|unix.O_DIRECT, 0)
	if err != nil {
		return err
	}
	defer f.Close()

	page, err := unix.Mmap(-1, 0, os.Getpagesize(), unix.PROT_READ|unix.PROT_WRITE, unix.MAP_PRIVATE|unix.MAP_ANONYMOUS) // it is aligned
	if err != nil {
		return err
	}
	defer unix.Munmap(page)

	_, err = f.Read(page)
	return err
}
