package blockstat

import (
	"fmt"
	"os"
	"strings"

	"golang.org/x/sys/unix"
)

// Counters has numbers of sectors, as the kernel prints them. One that the kernel lacks is "".
type Counters struct {
	Read, Written, Discarded string
}

// The columns of the file stat, as described in Linux's Documentation/block/stat.rst.
const (
	columnRead      = 2
	columnWritten   = 6
	columnDiscarded = 13
)

// Dir returns the directory in sysfs of the device with a number, with a trailing slash.
func Dir(device uint64) string {
	return fmt.Sprintf("/sys/dev/block/%d:%d/", unix.Major(device), unix.Minor(device))
}

// Of returns the counters of the device with a number.
func Of(device uint64) (Counters, error) {
	stat, err := os.ReadFile(Dir(device) + "stat")
	columns := append(strings.Fields(string(stat)), make([]string, columnDiscarded+1)...)
	return Counters{Read: columns[columnRead], Written: columns[columnWritten], Discarded: columns[columnDiscarded]}, err
}

// Counts reports whether the counters of a block device advance. queue/iostats turns them
// off, but some drivers count although it is 0, so a read decides in that case.
func Counts(path string) bool {
	var st unix.Stat_t
	if unix.Stat(path, &st) != nil {
		return false
	}

	sysfs := Dir(st.Rdev)
	before, err := Of(st.Rdev)
	if err != nil {
		return false
	}

	setting, err := os.ReadFile(sysfs + "queue/iostats")
	if err != nil {
		setting, _ = os.ReadFile(sysfs + "../queue/iostats") // a partition has the setting of its disk
	}

	hasCounted := before.Read != "0"
	if hasCounted && string(setting) == "1\n" {
		return true
	}
	if readUncached(path) != nil { // the caller cannot read the device by itself either
		return hasCounted
	}

	after, err := Of(st.Rdev)
	return err == nil && after.Read != before.Read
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
