package firstboot

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/weirstor/weir/admin/api"
)

// Memory stores the UUID of the data disk on the system disk. The label is not enough: a protected
// machine whose disk is attached here can write any label to that disk, but does not know the
// stored UUID.
type Memory interface {
	// DataDisk returns the UUID of the data disk, or "" if none is stored.
	DataDisk() (string, error)
	SetDataDisk(ctx context.Context, id string) error
}

// savedDataDiskID returns the stored UUID of the data disk, or "" if there is none.
func (m *Machine) savedDataDiskID() string {
	if m.Memory == nil {
		return ""
	}
	id, err := m.Memory.DataDisk()
	if err != nil {
		m.Say("which data disk belongs to this system disk is not known: %v", err)
	}
	return id
}

// saveDataDiskID stores the UUID of the mounted data disk.
func (m *Machine) saveDataDiskID(ctx context.Context) error {
	id := extID(m.mounted())
	if m.Memory == nil || id == "" || id == m.savedDataDiskID() {
		return nil
	}
	return m.Memory.SetDataDisk(ctx, id)
}

// dataDisks returns the completely formatted disks with the data label. If id is not empty, their
// UUID must match it.
func (m *Machine) dataDisks(id string) []string {
	return slices.DeleteFunc(m.labelled(dataLabel), func(dev string) bool {
		return isHalfFormatted(dev) || id != "" && extID(dev) != id
	})
}

// mountData mounts the data disk. id is the remembered UUID, if any. If no data disk is attached or
// remembered and format is set, it first formats the only empty disk.
func (m *Machine) mountData(ctx context.Context, id string, format bool) error {
	found := m.dataDisks(id)
	switch {
	case len(found) > 1:
		return fmt.Errorf("%w: %s are all labelled %s; attach only one of them", ErrNoDisk, strings.Join(found, ", "), dataLabel)
	case len(found) == 0 && id != "":
		return fmt.Errorf("%w: this appliance's data disk, with UUID %s, is not attached: attach it and restart, or set up the appliance again", ErrNoDisk, id)
	case len(found) == 0:
		dev, err := m.formatted(ctx, format)
		if err != nil {
			return err
		}
		found = []string{dev}
	}

	return m.mount(ctx, found[0])
}

// mount mounts dev as the data disk.
//
// Linux counts the block groups of ext4 before it replays the journal. If the journal holds a part
// of an interrupted resize, the kernel then does not know the added groups, and the next resize
// fails an assertion. A second mount counts them again.
func (m *Machine) mount(ctx context.Context, dev string) error {
	if err := os.MkdirAll(m.data(), 0o750); err != nil {
		return err
	}

	before, err := measureDisk(dev)
	if err != nil {
		return err
	}

	command := []string{"mount", "-o", "noatime", dev, m.data()}
	if err := m.Run(ctx, command...); err != nil {
		return err
	}

	after, err := measureDisk(dev)
	if err != nil || after.FileSystemBytes == before.FileSystemBytes {
		return err
	}
	if err := m.Run(ctx, "umount", m.data()); err != nil {
		return err
	}
	return m.Run(ctx, command...)
}

// mounted returns the device of the mounted data disk, or "" if none is mounted.
func (m *Machine) mounted() string {
	b, _ := os.ReadFile(filepath.Join(m.Root, "proc/self/mounts"))
	dev := ""
	for line := range strings.Lines(string(b)) {
		if f := strings.Fields(line); len(f) > 1 && f[1] == m.data() {
			dev = f[0]
		}
	}
	return dev
}

// formatted formats the only empty disk as the data disk, if agreed is set, and returns its device.
func (m *Machine) formatted(ctx context.Context, agreed bool) (string, error) {
	dev, err := m.emptyDisk()
	if err != nil {
		return "", err
	}
	if !agreed {
		return "", fmt.Errorf("%w: %s is empty; confirm that it may be formatted: format_data_disk: true in the boot settings, or yes at the console or in the browser", ErrNoDisk, dev)
	}
	m.Say("formatting %s as data disk", dev)
	return dev, m.format(ctx, dev)
}

// chosenDisk returns the disk with an ID, if it is empty or a data disk.
func (m *Machine) chosenDisk(id string) (api.SetupDisk, error) {
	found := slices.DeleteFunc(m.Disks(), func(d api.SetupDisk) bool { return d.ID != id })
	switch {
	case id == "":
		return api.SetupDisk{}, refuse("data_disk", "choose a data disk")
	case len(found) != 1:
		return api.SetupDisk{}, refuse("data_disk", "the chosen disk has been detached or changed; choose the data disk again")
	case found[0].Reason != "" && !found[0].HasData:
		return api.SetupDisk{}, refuse("data_disk", "the disk %s cannot be used: %s", found[0].Name, found[0].Reason)
	}
	return found[0], nil
}

// useDisk mounts the disk with an ID in place of the present data disk, and formats it first if it
// is empty. No role may be running.
func (m *Machine) useDisk(ctx context.Context, id string) error {
	d, err := m.chosenDisk(id)
	if err != nil || d.Mounted {
		return err
	}

	dev := filepath.Join(m.Dev, d.Name)
	if !d.HasData {
		m.Say("formatting %s as data disk", dev)
		if err := m.format(ctx, dev); err != nil {
			return err
		}
	}

	if m.mounted() != "" {
		if err := m.Run(ctx, "umount", m.data()); err != nil {
			return err
		}
	}

	return m.mount(ctx, dev)
}
