package firstboot

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
)

// Memory remembers on the system disk which data disk belongs to it. A server whose disk is attached here can give it any label,
// but does not know what is remembered.
type Memory interface {
	// DataDisk is the UUID of the data disk; "" before there is one.
	DataDisk() (string, error)
	SetDataDisk(ctx context.Context, id string) error
}

// remembered is the UUID of the data disk; "" on a system disk that has not had one.
func (m *Machine) remembered() string {
	if m.Memory == nil {
		return ""
	}
	id, err := m.Memory.DataDisk()
	if err != nil {
		m.Say("which data disk belongs to this system disk is not known: %v", err)
	}
	return id
}

// remember keeps the UUID of the data disk that is mounted.
func (m *Machine) remember(ctx context.Context) error {
	id := extID(m.mounted())
	if m.Memory == nil || id == "" || id == m.remembered() {
		return nil
	}
	return m.Memory.SetDataDisk(ctx, id)
}

// dataDisks are the disks labelled as data disk that are whole, and, if one is remembered, are that one.
func (m *Machine) dataDisks(id string) []string {
	return slices.DeleteFunc(m.labelled(dataLabel), func(dev string) bool {
		return half(dev) || id != "" && extID(dev) != id
	})
}

// mountData mounts the data disk. Without one it formats the only empty disk, if format agrees and no other one is
// remembered, which id is the UUID of.
func (m *Machine) mountData(ctx context.Context, id string, format bool) error {
	found := m.dataDisks(id)
	switch {
	case len(found) > 1:
		return fmt.Errorf("%w: %s are all labelled %s, and it is not known which one to take: attach one only", ErrNoDisk, strings.Join(found, ", "), dataLabel)
	case len(found) == 0 && id != "":
		return fmt.Errorf("%w: the one of this appliance, with UUID %s, is not attached: attach it and restart, or set the appliance up anew", ErrNoDisk, id)
	case len(found) == 0:
		dev, err := m.formatted(ctx, format)
		if err != nil {
			return err
		}
		found = []string{dev}
	}
	if err := os.MkdirAll(m.data(), 0o750); err != nil {
		return err
	}
	return m.Run(ctx, "mount", "-o", "noatime", found[0], m.data())
}

// mounted is the device of the data disk; "" when none is mounted.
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

// formatted makes a data disk of the empty one.
func (m *Machine) formatted(ctx context.Context, agreed bool) (string, error) {
	dev, err := m.emptyDisk()
	if err != nil {
		return "", err
	}
	if !agreed {
		return "", fmt.Errorf("%w: %s is empty; agree to have it formatted: format_data_disk: true in the seed, or yes at the console or in the browser", ErrNoDisk, dev)
	}
	m.Say("formatting %s as data disk", dev)
	return dev, m.format(ctx, dev)
}
