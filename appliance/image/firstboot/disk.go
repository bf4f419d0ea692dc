package firstboot

import (
	"cmp"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/weirstor/weir/admin/api"
)

const (
	dataLabel = "weir-data"
	// edgeBytes is the length at each end of a disk that must be zero for the disk to count as
	// empty. Partition tables, file systems, RAID and LVM put their signatures there.
	edgeBytes = 4 << 20
	// diskBytesMin is the minimum size of a data disk.
	diskBytesMin = 256 << 20
)

// ErrNoDisk means that no usable data disk was found.
var ErrNoDisk = errors.New("no data disk")

// Disks lists all disks, and the partitions that are data disks.
func (m *Machine) Disks() []api.SetupDisk {
	names, _ := os.ReadDir(filepath.Join(m.Sys, "class/block"))
	withData := m.dataDisks("")
	disks := []api.SetupDisk{}
	for _, n := range names {
		dev, dir := filepath.Join(m.Dev, n.Name()), filepath.Join(m.Sys, "class/block", n.Name())
		d := api.SetupDisk{Name: n.Name(), HasData: slices.Contains(withData, dev), Mounted: dev == m.mounted()}
		switch {
		case d.HasData:
			d.Reason = "it is a data disk of Weir"
		case !isDisk(d.Name) || attribute(dir, "partition") != "":
			continue
		default:
			d.Reason = m.whyNotEmpty(d.Name)
		}

		sectors, _ := strconv.ParseInt(attribute(dir, "size"), 10, 64)
		d.Bytes = sectors * 512
		serial := cmp.Or(attribute(dir, "serial"), attribute(dir, "wwid"), attribute(dir, "device/wwid"))
		d.Serial = strings.Join(strings.Fields(serial), " ")
		port, _ := filepath.EvalSymlinks(filepath.Join(dir, "device"))
		sum := sha256.Sum256(fmt.Appendf(nil, "%s\n%s\n%d", cmp.Or(port, d.Name), d.Serial, d.Bytes))
		d.ID = hex.EncodeToString(sum[:8])
		disks = append(disks, d)
	}

	return disks
}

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

// checkEnds checks that a disk is large enough and zero at both ends. It returns the reason if not,
// and otherwise "".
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
