package firstboot

import (
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"

	"golang.org/x/sys/unix"
)

const (
	dataLabel = "weir-data"
	// edgeBytes is the length at each end of a disk that must be zero for the disk to count as empty. Partition tables,
	// file systems, RAID and LVM put their signatures there.
	edgeBytes = 4 << 20
	// diskBytesMin is the minimum size of a data disk.
	diskBytesMin = 256 << 20
)

// ErrNoDisk means that no usable data disk was found.
var ErrNoDisk = errors.New("no data disk")

// emptyDisk returns the only empty disk. It returns ErrNoDisk if there is none or more than one.
func (m *Machine) emptyDisk() (string, error) {
	names, err := os.ReadDir(filepath.Join(m.Sys, "block"))
	if err != nil {
		return "", err
	}
	var found, why []string
	for _, n := range names {
		if reason := m.whyNotEmpty(n.Name()); reason != "" {
			why = append(why, n.Name()+": "+reason)
			continue
		}
		found = append(found, filepath.Join(m.Dev, n.Name()))
	}
	switch len(found) {
	case 1:
		return found[0], nil
	case 0:
		return "", fmt.Errorf("%w: none is empty (%s)", ErrNoDisk, strings.Join(why, "; "))
	}
	return "", fmt.Errorf("%w: %s are all empty; attach only one of them", ErrNoDisk, strings.Join(found, ", "))
}

// whyNotEmpty returns the reason why a disk cannot be formatted, or "" if it is empty.
func (m *Machine) whyNotEmpty(name string) string {
	at := filepath.Join(m.Sys, "block", name)
	if ro, _ := os.ReadFile(filepath.Join(at, "ro")); strings.TrimSpace(string(ro)) != "0" {
		return "read-only"
	}
	if !isDisk(name) || strings.HasPrefix(name, "sr") {
		return "no disk"
	}
	if parts, _ := filepath.Glob(filepath.Join(at, name+"*")); len(parts) > 0 {
		return "it has partitions"
	}
	if holders, _ := os.ReadDir(filepath.Join(at, "holders")); len(holders) > 0 {
		return "it is part of " + holders[0].Name()
	}
	dev := filepath.Join(m.Dev, name)
	f, err := os.OpenFile(dev, os.O_RDONLY|unix.O_EXCL, 0)
	if err != nil {
		return err.Error()
	}
	defer f.Close()
	if isHalfFormatted(dev) {
		return "" // its formatting was interrupted, so it holds no data
	}
	return checkEnds(f)
}

// checkEnds checks that a disk is large enough and zero at both ends. It returns the reason if not, and otherwise "".
func checkEnds(f *os.File) string {
	size, err := f.Seek(0, io.SeekEnd)
	if err != nil {
		return err.Error()
	}
	if size < diskBytesMin {
		return fmt.Sprintf("it has only %d MiB, and at least %d are needed", size>>20, diskBytesMin>>20)
	}
	p := make([]byte, edgeBytes)
	for _, off := range []int64{0, size - edgeBytes} {
		if _, err := f.ReadAt(p, off); err != nil {
			return err.Error()
		}
		for i, b := range p {
			if b != 0 {
				return fmt.Sprintf("it has data at byte %d", off+int64(i))
			}
		}
	}
	return ""
}
